# SPDX-License-Identifier: Apache-2.0
install_data('alerts.yaml', 'grafana.json', 'kubernetes-alerts.yaml', install_dir: get_option('datadir') / 'twinshore' / 'monitoring')
