# SPDX-License-Identifier: Apache-2.0
foreach name : ['allow', 'buf', 'checksum', 'crc', 'heap', 'hist', 'initializer', 'list', 'pack', 'quantity', 'size', 'words']
  test('base-' + name,
       executable('base_' + name + '_test', name + '_test.c', dependencies: [base_dep, dep_check]),
       suite: 'unit', timeout: 60)
endforeach
