# SPDX-License-Identifier: Apache-2.0
# Prometheus alert rules for Protection and Recovery objects. Scrape the agent of each Kubernetes cluster.
groups:
  - name: twinshore-kubernetes
    rules:
      - alert: TwinshoreApplicationUnprotected
        expr: twinshore_protection_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.protection }} is not protected"
          description: "Run kubectl describe protection {{ $labels.protection }}."
      - alert: TwinshoreApplicationWithoutCopy
        expr: twinshore_protection_info{copy="none"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.protection }} would be lost with its cluster"
          description: "Give its StorageClass a schedule with backups, or a replica outside the cluster."
      - alert: TwinshoreApplicationDrillFailed
        expr: twinshore_protection_drill_passed == 0
        labels: {severity: warning}
        annotations:
          summary: "The last drill of {{ $labels.protection }} failed"
          description: "Repeat the drill with keep: true, and inspect the copy."
      - alert: TwinshoreProtectionStale
        expr: time() - twinshore_protection_checked_timestamp_seconds > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The status of {{ $labels.protection }} is out of date"
          description: "Check the log of the agent."
      - alert: TwinshoreAgentDown
        expr: up{container="agent", job=~".*-agent-metrics"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The agent cannot be scraped"
          description: "Without it, changes to objects are not captured. Check its pod."
      - alert: TwinshoreRecoveryStalled
        expr: twinshore_recovery_stalled == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Recovery {{ $labels.recovery }} has an obstacle"
          description: "Run kubectl describe recovery {{ $labels.recovery }}."
      - alert: TwinshoreRecoveryUnchecked
        expr: time() - twinshore_recovery_checked_timestamp_seconds > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Recovery {{ $labels.recovery }} is no longer checked"
          description: "Check the pod of the recovery Deployment."
