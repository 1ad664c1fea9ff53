# SPDX-License-Identifier: Apache-2.0
subdir('client')
subdir('attach')
subdir('ctl')
subdir('backup')
subdir('protect')
subdir('csi')
subdir('app')
subdir('man')
subdir('monitoring')
subdir('systemd')
subdir('completion')

if get_option('tests')
  test('tidy', files('tidy'), suite: 'tidy', timeout: 120)
  test('doc-constants', files('doc-constants'), args: '--check', suite: 'tidy', timeout: 120)
  test('doc-constants-tool', files('../tests/tidy/doc_constants_test.py'), suite: 'tidy', timeout: 120)
  test('tidy-canaries', files('../tests/tidy/run'), suite: 'tidy', timeout: 300)
endif
