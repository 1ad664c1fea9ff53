# SPDX-License-Identifier: Apache-2.0
units = get_option('prefix') / 'lib' / 'systemd' / 'system'
foreach unit : ['twinshored', 'twinshore-witness', 'twinshore-attach@', 'twinshore-attach-shutdown', 'twinshore-service@',
               'twinshore-guest@']
  configure_file(input: unit + '.service', output: unit + '.service', install: true, install_dir: units,
                 configuration: {'SBINDIR': get_option('prefix') / get_option('sbindir'),
                                 'BINDIR': get_option('prefix') / get_option('bindir')})
endforeach
configure_file(input: '60-twinshore.rules', output: '60-twinshore.rules', install: true,
               install_dir: get_option('prefix') / 'lib' / 'udev' / 'rules.d',
               configuration: {'BINDIR': get_option('prefix') / get_option('bindir')})
if get_option('tests')
  test('units', find_program('verify'), args: [meson.current_build_dir(), twinshored_exe, witness_exe, twinshore_exe], suite: 'tidy')
endif
