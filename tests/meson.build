# SPDX-License-Identifier: Apache-2.0
# Suites: unit, fault, sim, clients, corpus, tidy.  tools/test runs them (README.md, "Tests").
# Suite long beside another: takes half a minute or more and is left out of tools/test --quick.
# Suite ci beside another: is left out of tools/test without --ci.
# A test of check ends after 4 s unless it says otherwise: too little on a busy machine.
add_test_setup('patient', env: ['CK_DEFAULT_TIMEOUT=60'], is_default: true)
subdir('lib')
subdir('unit')
subdir('fault')
subdir('images')
subdir('sim')
subdir('clients')
subdir('process')
subdir('fuzz/corpus')
if get_option('fuzz')
  subdir('fuzz')
endif
