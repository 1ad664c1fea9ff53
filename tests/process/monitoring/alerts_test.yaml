# SPDX-License-Identifier: Apache-2.0
# For "promtool test rules". Each series is healthy until minute 10 and faulty from minute 11.
rule_files: [../../../tools/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="twinshore",instance="east"}', values: 1x10 0x10}
    alert_rule_test:
      - {alertname: TwinshoreDown, eval_time: 11m}
      - alertname: TwinshoreDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: critical}
            exp_annotations: {summary: "east cannot be scraped", description: "Check the daemon and its metrics listener."}
  - interval: 1m
    input_series:
      - {series: 'up{job="twinshore",instance="east"}', values: 1x10 stale}
    alert_rule_test:
      - {alertname: TwinshoreNotScraped, eval_time: 15m}
      - alertname: TwinshoreNotScraped
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, severity: warning}
            exp_annotations: {summary: "Prometheus has no Twinshore targets", description: "Add every site and witness to a job named twinshore."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_group_state{job="twinshore",instance="east",group="pg",state="blocked"}', values: 0x10 1x10}
      - {series: 'twinshore_group_state{job="twinshore",instance="east",group="pg",state="in-sync"}', values: 1x10 0x10}
    alert_rule_test:
      - {alertname: TwinshoreGroupUnavailable, eval_time: 11m}
      - alertname: TwinshoreGroupUnavailable
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, severity: critical}
            exp_annotations: {summary: "Group pg is unavailable at east", description: "Run twinshore explain pg."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_group_state{job="twinshore",instance="east",group="pg",state="degraded"}', values: 0x10 1x2 0x9}
      - {series: 'twinshore_group_state{job="twinshore",instance="east",group="pg",state="resyncing"}', values: 0x10 0x2 1x9}
    alert_rule_test:
      - {alertname: TwinshoreGroupDegraded, eval_time: 15m}
      - alertname: TwinshoreGroupDegraded
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, severity: warning}
            exp_annotations: {summary: "Group pg has lost its synchronous replica", description: "Run twinshore explain pg."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_group_role{job="twinshore",instance="east",group="pg",role="primary"}', values: 1x10 0x10}
      - {series: 'twinshore_group_role{job="twinshore",instance="west",group="pg",role="primary"}', values: 0x10 0x10}
    alert_rule_test:
      - {alertname: TwinshoreNoPrimary, eval_time: 11m}
      - alertname: TwinshoreNoPrimary
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: twinshore, group: pg, severity: critical}
            exp_annotations: {summary: "Group pg has no primary", description: "Run twinshore explain pg."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_group_role{job="twinshore",instance="east",group="pg",role="primary"}', values: 1x10 1x10}
      - {series: 'twinshore_group_role{job="twinshore",instance="west",group="pg",role="primary"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreSplitBrain, eval_time: 12m}
      - alertname: TwinshoreSplitBrain
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: twinshore, group: pg, severity: critical}
            exp_annotations: {summary: "Group pg has more than one primary", description: "Run twinshore explain pg."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_failovers_total{job="twinshore",instance="east"}', values: 1x10 2x10}
    alert_rule_test:
      - {alertname: TwinshoreFailover, eval_time: 10m}
      - alertname: TwinshoreFailover
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: info}
            exp_annotations: {summary: "east took over a group", description: "Run twinshore events."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_quorum_ok{job="twinshore",instance="east"}', values: 1x10 0x10}
    alert_rule_test:
      - {alertname: TwinshoreQuorumLost, eval_time: 11m}
      - alertname: TwinshoreQuorumLost
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: critical}
            exp_annotations: {summary: "east has no quorum and cannot fail over", description: "Run twinshore quorum status."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_quorum_member_reachable{job="twinshore",instance="east",member="witness"}', values: 1x10 0x10}
    alert_rule_test:
      - {alertname: TwinshoreMemberUnreachable, eval_time: 15m}
      - alertname: TwinshoreMemberUnreachable
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, member: witness, severity: warning}
            exp_annotations: {summary: "east cannot reach quorum member witness", description: "Run twinshore quorum status."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_peer_connected{job="twinshore",instance="east",group="pg",site="west"}', values: 1x10 0x10}
    alert_rule_test:
      - {alertname: TwinshoreLinkDown, eval_time: 12m}
      - alertname: TwinshoreLinkDown
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, site: west, severity: warning}
            exp_annotations: {summary: "The replication link from east to west is down", description: "Run twinshore doctor."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_rpo_ok{job="twinshore",instance="east",group="pg",site="west"}', values: 1x10 0x10}
    alert_rule_test:
      - {alertname: TwinshoreRpoMissed, eval_time: 11m}
      - alertname: TwinshoreRpoMissed
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, site: west, severity: critical}
            exp_annotations: {summary: "Group pg is not known to meet its RPO at west", description: "Run twinshore explain pg."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_peer_lag_seconds{job="twinshore",instance="east",group="pg",site="west"}', values: 200x10 400x10}
      - {series: 'twinshore_peer_lag_seconds{job="twinshore",instance="east",group="daily",site="west"}', values: 900x10 900x10}
      - {series: 'twinshore_rpo_ok{job="twinshore",instance="east",group="daily",site="west"}', values: 1x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreReplicaLagging, eval_time: 15m}
      - alertname: TwinshoreReplicaLagging
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, site: west, severity: warning}
            exp_annotations: {summary: "Group pg lags by more than 5 minutes on its link to west", description: "If this lag is expected, set an RPO with twinshore group set --rpo."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_peer_lag_seconds{job="twinshore",instance="east",group="pg",site="west"}', values: 0+60x19 300+60x40}
      - {series: 'twinshore_ship_interval_seconds{job="twinshore",instance="east",group="pg",site="west"}', values: 900x60}
    alert_rule_test:
      - {alertname: TwinshoreReplicaLagging, eval_time: 19m}
      - alertname: TwinshoreReplicaLagging
        eval_time: 57m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, site: west, severity: warning}
            exp_annotations: {summary: "Group pg lags by more than 5 minutes on its link to west", description: "If this lag is expected, set an RPO with twinshore group set --rpo."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_store_room{job="twinshore",instance="east"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreSpaceLow, eval_time: 15m}
      - alertname: TwinshoreSpaceLow
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: warning}
            exp_annotations: {summary: "The store at east is low on space", description: "Run twinshore df."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_store_full{job="twinshore",instance="east"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreStoreFull, eval_time: 10m}
      - alertname: TwinshoreStoreFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: critical}
            exp_annotations: {summary: "The store at east is full", description: "Delete snapshots or run twinshore store grow."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_volume_waiting_bytes{job="twinshore",instance="east",group="pg",volume="db",full_site="west"}', values: _x10 2097152x10}
    alert_rule_test:
      - {alertname: TwinshoreWritesWaiting, eval_time: 9m}
      - alertname: TwinshoreWritesWaiting
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, volume: db, full_site: west, severity: critical}
            exp_annotations:
              summary: "Writes to pg/db wait for at least 2MiB of space"
              description: "Delete snapshots or volumes at west, or run twinshore store grow there."
  - interval: 1m
    input_series:
      - {series: 'twinshore_group_live_bytes{job="twinshore",instance="east",group="pg"}', values: 95x10 95x10}
      - {series: 'twinshore_group_quota_bytes{job="twinshore",instance="east",group="pg"}', values: 0x10 100x10}
    alert_rule_test:
      - {alertname: TwinshoreQuotaAlmostFull, eval_time: 15m}
      - alertname: TwinshoreQuotaAlmostFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, severity: warning}
            exp_annotations: {summary: "Group pg uses more than 90% of its quota", description: "Run twinshore df."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_destage_stalled_groups{job="twinshore",instance="east"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreDestageStalled, eval_time: 10m}
      - alertname: TwinshoreDestageStalled
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: critical}
            exp_annotations:
              summary: "The store at east cannot destage its journal"
              description: "Run twinshore status for the groups and the cause."
  - interval: 1m
    input_series:
      - {series: 'twinshore_group_damaged{job="twinshore",instance="east",group="pg"}', values: 1x10}
    alert_rule_test:
      - {alertname: TwinshoreDataDamaged, eval_time: 1m}
      - alertname: TwinshoreDataDamaged
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, severity: critical}
            exp_annotations: {summary: "Group pg has damaged data at east", description: "Run twinshore explain pg."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_store_failed{job="twinshore",instance="east"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreStoreFailed, eval_time: 10m}
      - alertname: TwinshoreStoreFailed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: critical}
            exp_annotations: {summary: "The store at east has failed", description: "Check the disk and the log of the daemon."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_checksum_errors_total{job="twinshore",instance="east",where="home"}', values: 1x10 2x10}
    alert_rule_test:
      - {alertname: TwinshoreChecksumErrors, eval_time: 10m}
      - alertname: TwinshoreChecksumErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, where: home, severity: warning}
            exp_annotations: {summary: "east found corrupt data", description: "Run twinshore scrub and check the hardware."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_scrub_unrepairable_total{job="twinshore",instance="east"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreUnrecoverableBlocks, eval_time: 10m}
      - alertname: TwinshoreUnrecoverableBlocks
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: critical}
            exp_annotations: {summary: "A scrub at east found unrecoverable blocks", description: "Run twinshore events."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_protection_failing{job="twinshore",instance="east",group="pg",kind="backup"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreProtectionFailing, eval_time: 15m}
      - alertname: TwinshoreProtectionFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, kind: backup, severity: critical}
            exp_annotations: {summary: "A backup of group pg is failing or overdue", description: "Run twinshore status."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_agent_failing{job="twinshore",instance="east"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreAgentFailing, eval_time: 15m}
      - alertname: TwinshoreAgentFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: critical}
            exp_annotations: {summary: "Policies and hooks are not running at east", description: "Run twinshore status."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_certificate_expires_seconds{job="twinshore",instance="east"}', values: 0x4 9000000x5 2000000x10}
    alert_rule_test:
      - {alertname: TwinshoreCertificateExpiring, eval_time: 10m}
      - alertname: TwinshoreCertificateExpiring
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, severity: warning}
            exp_annotations: {summary: "The certificate of east expires within 30 days", description: "Renew it and send SIGHUP to the daemon."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_cluster_unavailable_groups{job="twinshore",instance="north"}', values: 0x10 2x10}
    alert_rule_test:
      - {alertname: TwinshoreGroupsNotServed, eval_time: 11m}
      - alertname: TwinshoreGroupsNotServed
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: twinshore, severity: critical}
            exp_annotations: {summary: "Some groups are not served by any site", description: "Run twinshore status --cluster."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_problem{job="twinshore",instance="east",group="pg",cause="split-brain",level="error"}', values: _x11 1x10}
      - {series: 'twinshore_problem_alert{job="twinshore",instance="east",group="pg",cause="split-brain",alertname="TwinshoreGroupDegraded"}', values: _x11 1x10}
      - {series: 'twinshore_group_state{job="twinshore",instance="east",group="pg",state="degraded"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreSevereProblem, eval_time: 12m}
      - alertname: TwinshoreSevereProblem # a warning does not stand for an error
        eval_time: 17m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, group: pg, cause: split-brain, level: error, severity: critical}
            exp_annotations: {summary: "east reports split-brain for group pg", description: "Run twinshore explain pg at that site."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_problem{job="twinshore",instance="east",cause="webhook-failing",level="warning"}', values: _x11 1x10}
      - {series: 'twinshore_problem{job="twinshore",instance="east",group="pg",cause="peer-down",level="warning"}', values: _x11 1x10}
      - {series: 'twinshore_problem_alert{job="twinshore",instance="east",group="pg",cause="peer-down",alertname="TwinshoreGroupDegraded"}', values: _x11 1x10}
      - {series: 'twinshore_group_state{job="twinshore",instance="east",group="pg",state="degraded"}', values: 0x10 1x10}
    alert_rule_test:
      - {alertname: TwinshoreProblem, eval_time: 15m}
      - alertname: TwinshoreProblem
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, instance: east, cause: webhook-failing, level: warning, severity: warning}
            exp_annotations: {summary: "east reports webhook-failing", description: "Run twinshore status at that site."}
  - interval: 1m
    input_series:
      - {series: 'twinshore_site_problem{job="twinshore",instance="east",site="north",cause="site-full",level="warning"}', values: _x11 1x10}
      - {series: 'twinshore_site_problem{job="twinshore",instance="west",site="north",cause="site-full",level="warning"}', values: _x11 1x10}
    alert_rule_test:
      - {alertname: TwinshoreSiteProblem, eval_time: 15m}
      - alertname: TwinshoreSiteProblem
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: twinshore, site: north, cause: site-full, severity: warning}
            exp_annotations: {summary: "Other sites report site-full for north", description: "Run twinshore status --cluster."}
