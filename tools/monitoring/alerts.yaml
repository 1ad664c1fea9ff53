# SPDX-License-Identifier: Apache-2.0
# Prometheus alert rules. Scrape every site and witness in a job named "twinshore". If the job covers
# several installations, give the targets of each one its own "cluster" label.
groups:
  - name: twinshore
    rules:
      - alert: TwinshoreDown
        expr: up{job="twinshore"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "Check the daemon and its metrics listener."
      - alert: TwinshoreNotScraped
        expr: absent(up{job="twinshore"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has no Twinshore targets"
          description: "Add every site and witness to a job named twinshore."
      - alert: TwinshoreGroupUnavailable
        expr: sum without (state) (twinshore_group_state{state=~"blocked|suspended|failed|starting"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} is unavailable at {{ $labels.instance }}"
          description: "Run twinshore explain {{ $labels.group }}."
      - alert: TwinshoreGroupsNotServed
        expr: max by (job, cluster) (twinshore_cluster_unavailable_groups) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some groups are not served by any site"
          description: "Run twinshore status --cluster."
      - alert: TwinshoreGroupDegraded
        expr: sum without (state) (twinshore_group_state{state=~"degraded|resyncing"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has lost its synchronous replica"
          description: "Run twinshore explain {{ $labels.group }}."
      - alert: TwinshoreNoPrimary
        expr: sum by (job, cluster, group) (twinshore_group_role{role="primary"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} has no primary"
          description: "Run twinshore explain {{ $labels.group }}."
      - alert: TwinshoreSplitBrain
        expr: sum by (job, cluster, group) (twinshore_group_role{role="primary"}) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} has more than one primary"
          description: "Run twinshore explain {{ $labels.group }}."
      - alert: TwinshoreFailover
        expr: increase(twinshore_failovers_total[15m]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} took over a group"
          description: "Run twinshore events."
      - alert: TwinshoreQuorumLost
        expr: twinshore_quorum_ok == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum and cannot fail over"
          description: "Run twinshore quorum status."
      - alert: TwinshoreMemberUnreachable
        expr: twinshore_quorum_member_reachable == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach quorum member {{ $labels.member }}"
          description: "Run twinshore quorum status."
      - alert: TwinshoreLinkDown
        expr: min without (group) (twinshore_peer_connected) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The replication link from {{ $labels.instance }} to {{ $labels.site }} is down"
          description: "Run twinshore doctor."
      - alert: TwinshoreRpoMissed
        expr: twinshore_rpo_ok == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} is not known to meet its RPO at {{ $labels.site }}"
          description: "Run twinshore explain {{ $labels.group }}."
      - alert: TwinshoreReplicaLagging
        # In snapshot mode, a write waits one interval for its snapshot, which can take another to arrive.
        expr: >-
          twinshore_peer_lag_seconds > 300
          unless twinshore_peer_lag_seconds <= 300 + 2 * twinshore_ship_interval_seconds
          unless on (job, instance, group) twinshore_rpo_ok
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} lags by more than 5 minutes on its link to {{ $labels.site }}"
          description: "If this lag is expected, set an RPO with twinshore group set --rpo."
      - alert: TwinshoreSpaceLow
        expr: twinshore_store_room > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store at {{ $labels.instance }} is low on space"
          description: "Run twinshore df."
      - alert: TwinshoreStoreFull
        expr: twinshore_store_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The store at {{ $labels.instance }} is full"
          description: "Delete snapshots or run twinshore store grow."
      - alert: TwinshoreWritesWaiting
        expr: twinshore_volume_waiting_bytes > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Writes to {{ $labels.group }}/{{ $labels.volume }} wait for at least {{ $value | humanize1024 }}B of space"
          description: "{{ with $labels.full_site }}Delete snapshots or volumes at {{ . }}, or run twinshore store grow there.{{ else }}Raise the quota of the group, or delete one of its volumes.{{ end }}"
      - alert: TwinshoreQuotaAlmostFull
        expr: twinshore_group_live_bytes / (twinshore_group_quota_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} uses more than 90% of its quota"
          description: "Run twinshore df."
      - alert: TwinshoreDestageStalled
        expr: twinshore_destage_stalled_groups > 0
        labels: {severity: critical}
        annotations:
          summary: "The store at {{ $labels.instance }} cannot destage its journal"
          description: "Run twinshore status for the groups and the cause."
      - alert: TwinshoreDataDamaged
        expr: twinshore_group_damaged == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} has damaged data at {{ $labels.instance }}"
          description: "Run twinshore explain {{ $labels.group }}."
      - alert: TwinshoreStoreFailed
        expr: twinshore_store_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "The store at {{ $labels.instance }} has failed"
          description: "Check the disk and the log of the daemon."
      - alert: TwinshoreChecksumErrors
        expr: increase(twinshore_checksum_errors_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found corrupt data"
          description: "Run twinshore scrub and check the hardware."
      - alert: TwinshoreUnrecoverableBlocks
        expr: increase(twinshore_scrub_unrepairable_total[1d]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A scrub at {{ $labels.instance }} found unrecoverable blocks"
          description: "Run twinshore events."
      - alert: TwinshoreProtectionFailing
        expr: twinshore_protection_failing == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A {{ $labels.kind }} of group {{ $labels.group }} is failing or overdue"
          description: "Run twinshore status."
      - alert: TwinshoreAgentFailing
        expr: twinshore_agent_failing == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Policies and hooks are not running at {{ $labels.instance }}"
          description: "Run twinshore status."
      - alert: TwinshoreCertificateExpiring
        expr: (twinshore_certificate_expires_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 30 days"
          description: "Renew it and send SIGHUP to the daemon."
      # These report every other warning and error of docs/reference/problems.md. They read the alerts
      # above, so they must come last in the group.
      - alert: TwinshoreSevereProblem
        expr: |-
          twinshore_problem{level="error"} unless on (job, instance, group, cause) (
            twinshore_problem_alert and on (job, cluster, group, alertname) ALERTS{severity="critical"}
            or twinshore_problem_alert and on (job, cluster, alertname) ALERTS{group="", severity="critical"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.cause }}{{ with $labels.group }} for group {{ . }}{{ end }}"
          description: "Run twinshore {{ with $labels.group }}explain {{ . }}{{ else }}status{{ end }} at that site."
      - alert: TwinshoreProblem
        expr: |-
          twinshore_problem{level="warning"} unless on (job, instance, group, cause) (
            twinshore_problem_alert and on (job, cluster, group, alertname) ALERTS
            or twinshore_problem_alert and on (job, cluster, alertname) ALERTS{group=""})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.cause }}{{ with $labels.group }} for group {{ . }}{{ end }}"
          description: "Run twinshore {{ with $labels.group }}explain {{ . }}{{ else }}status{{ end }} at that site."
      - alert: TwinshoreSiteProblem
        expr: |-
          max by (job, cluster, site, cause) (twinshore_site_problem) unless on (job, cluster, cause) (
            twinshore_problem_alert and on (job, cluster, group, alertname) ALERTS
            or twinshore_problem_alert and on (job, cluster, alertname) ALERTS{group=""})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Other sites report {{ $labels.cause }} for {{ $labels.site }}"
          description: "Run twinshore status --cluster."
