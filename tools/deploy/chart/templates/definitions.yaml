# These are templates, because Helm never upgrades the directory crds/. An uninstallation keeps them, and so the objects.
{{- if include "twinshore.protections" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: protections.app.twinshore
  annotations: {helm.sh/resource-policy: keep}
spec:
  group: app.twinshore
  scope: Cluster
  names: {kind: Protection, plural: protections, singular: protection, categories: [twinshore]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: State, type: string, jsonPath: .status.state}
        - {name: Owner, type: string, jsonPath: .status.cluster}
        - {name: Copy, type: string, jsonPath: .status.copy}
        - {name: Recovery-Point, type: date, jsonPath: .status.recovery_point}
        - {name: Checked, type: date, jsonPath: .status.observed}
        - {name: Last-Drill, type: string, jsonPath: .status.drill}
        - {name: Group, type: string, priority: 1, jsonPath: .status.group}
        - {name: Problem, type: string, priority: 1, jsonPath: ".status.problems[0]"}
      schema:
        openAPIV3Schema:
          description: What could be recovered of one application. The agent writes it; the settings are annotations of the Namespace.
          type: object
          properties:
            status:
              description: The application's entry in `twinshore app status --json`.
              type: object
              properties:
                namespace: {type: string}
                state: {type: string}
                cluster: {type: string, description: The owner.}
                copy: {type: string, description: "What survives the owner: replica, standby, backup or none."}
                recovery_point: {type: string, format: date-time}
                problems: {type: array, items: {type: string}}
                group: {type: string}
                site: {type: string}
                replication: {type: string}
                replicas:
                  type: array
                  items:
                    type: object
                    properties:
                      site: {type: string}
                      mode: {type: string}
                      state: {type: string}
                      recovery_point: {type: string, format: date-time}
                objects: {type: integer}
                captured: {type: string, format: date-time, description: When the captured objects last changed.}
                checked: {type: string, format: date-time, description: When the owner last confirmed them.}
                snapshots:
                  description: The newest 100.
                  type: array
                  items:
                    type: object
                    properties:
                      name: {type: string}
                      time: {type: string, format: date-time}
                      discarded: {type: boolean}
                standby: {type: string, description: The cluster that keeps a warm standby.}
                standby_current: {type: boolean}
                auto_failover_seconds: {type: integer}
                last_drill:
                  type: object
                  properties:
                    passed: {type: boolean}
                    time: {type: string, format: date-time}
                    cluster: {type: string}
                    rpo_seconds: {type: integer}
                    rto_seconds: {type: integer}
                drill: {type: string, enum: [passed, failed]}
                observed: {type: string, format: date-time, description: When this cluster's agent last confirmed this status.}
                observedGeneration: {type: integer}
                conditions: {{ include "twinshore.conditionsSchema" . | fromYaml | toJson }}
{{- end }}
{{- if include "twinshore.recovers" . }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: recoveries.app.twinshore
  annotations: {helm.sh/resource-policy: keep}
spec:
  group: app.twinshore
  scope: Cluster
  names: {kind: Recovery, plural: recoveries, singular: recovery, categories: [twinshore]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Action, type: string, jsonPath: .spec.action}
        - {name: From, type: string, jsonPath: .spec.from}
        - {name: Phase, type: string, jsonPath: .status.phase}
        - {name: Recovery-Point, type: date, jsonPath: .status.recoveryPoint}
        - {name: Checked, type: date, jsonPath: .status.checked}
        - {name: Message, type: string, jsonPath: .status.message}
      schema:
        openAPIV3Schema:
          description: A plan that is checked until spec.run starts it. Whoever can write one acts as cluster-admin and as the storage's administrator.
          type: object
          required: [spec]
          properties:
            spec: {{ include "twinshore.recoverySpec" . }}
            status:
              type: object
              default: {observedGeneration: 0} # so that Flux does not take a new object for a healthy one
              properties:
                observedGeneration: {type: integer}
                phase: {type: string, enum: [Checking, Ready, Blocked, Running, Succeeded, Superseded, Failed, Expired, Refused, Ignored]}
                message: {type: string}
                recoveryPoint: {type: string, format: date-time, description: The oldest one of the namespaces.}
                checked: {type: string, format: date-time, description: The time of the oldest dry run.}
                run: {type: string, description: "The digest of the name and spec.run, which the groups record."}
                started: {type: string, format: date-time}
                selected: {type: boolean, description: The list of namespaces is complete.}
                outage: {type: string, description: Why it is not.}
                skipped: {type: string, description: What the default list leaves out.}
                namespaces:
                  type: array
                  items:
                    type: object
                    required: [name, state]
                    properties:
                      name: {type: string}
                      group: {type: string}
                      state: {type: string, enum: [Pending, Ready, Blocked, Started, Done, Superseded, Failed, Expired]}
                      message: {type: string}
                      obstacle: {type: boolean, description: No application fits this name.}
                      recoveryPoint: {type: string, format: date-time}
                      loss: {type: string}
                      unchecked: {type: string, description: What the dry run could not check.}
                      needs:
                        description: The fields of spec.run that accept the loss.
                        type: object
                        properties:
                          fenced: {type: array, items: {type: string}}
                          acceptLoss: {type: string}
                          withoutQuorum: {type: boolean}
                      rpoSeconds: {type: integer}
                      rtoSeconds: {type: integer}
                      checked: {type: string, format: date-time}
                      failures: {type: integer}
                      next: {type: string, format: date-time, description: The time of the next attempt or dry run.}
                conditions: {{ include "twinshore.conditionsSchema" . | fromYaml | toJson }}
{{- end }}
