# SPDX-License-Identifier: Apache-2.0
# Pages are templates; keys, commands and metrics come from the tables that make them.
gen_man = executable('gen_man', 'gen_man.c', c_args: admin_c_args, dependencies: [config_dep, admin_alone_dep, ctl_show_dep])
foreach page : ['twinshore.1', 'twinshored.yaml.5', 'twinshored.8', 'twinshore-witness.8']
  section = page.substring(-1)
  custom_target('man ' + page, input: page + '.in', output: page, feed: true, capture: true, command: [gen_man],
                install: true, install_dir: get_option('mandir') / 'man' + section)
endforeach
install_man('twinshore-csi.8')
install_man('twinshore-protect.1')
install_man('twinshore-app.1')
