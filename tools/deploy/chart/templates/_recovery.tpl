{{/* Not empty if the Recovery controller runs. "helm upgrade --reuse-values" can lack the keys. */}}
{{- define "twinshore.recovers" -}}
{{ if (.Values.recovery | default dict).enabled }}true{{ end }}
{{- end }}

{{/* Not empty if the agent writes Protection objects. */}}
{{- define "twinshore.protections" -}}
{{ if or .Values.agent.protections (include "twinshore.recovers" .) }}true{{ end }}
{{- end }}

{{- define "twinshore.conditionsSchema" -}}
type: array
x-kubernetes-list-type: map
x-kubernetes-list-map-keys: [type]
items:
  type: object
  required: [type, status]
  properties:
    type: {type: string}
    status: {type: string, enum: ["True", "False"]}
    reason: {type: string}
    message: {type: string}
    lastTransitionTime: {type: string, format: date-time}
    observedGeneration: {type: integer}
{{- end }}

{{/* The schemas of the types in recovery-fields.tbl. */}}
{{- define "twinshore.fieldTypes" -}}
flag: {type: boolean}
name: {type: string, maxLength: 63, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]*$'}
site: {type: string, maxLength: 32, pattern: '^[a-z0-9-]+$'}
namespace: {type: string, maxLength: 63, pattern: '^[a-z0-9]([a-z0-9-]*[a-z0-9])?$'}
duration: {type: string, maxLength: 6, pattern: '^[1-9][0-9]{0,3}[sm]$|^([1-9]|1[0-9]|2[0-4])h$'}
size: {x-kubernetes-int-or-string: true, minimum: 0, maxLength: 24, pattern: '^(unknown|[0-9]+([KMGT]iB)?)$'}
sites:
  type: array
  minItems: 1
  maxItems: 16
  x-kubernetes-list-type: set
  items: {type: string, maxLength: 32, pattern: '^[a-z0-9-]+$'}
kinds:
  type: array
  maxItems: 64
  items: {type: string, maxLength: 512, pattern: '^[A-Za-z0-9][A-Za-z0-9.-]*(/[^/, ]+)?$'}
map:
  type: object
  maxProperties: 32
  additionalProperties: {type: string, maxLength: 255, pattern: '^[^,= ]+$'}
  x-kubernetes-validations:
    - {rule: "self.all(old, old.matches('^[^,= ]+$'))", message: "a key cannot be empty or contain a comma, a space or ="}
job:
  type: object
  required: [spec]
  properties:
    metadata:
      type: object
      properties:
        labels: {type: object, additionalProperties: {type: string}}
        annotations: {type: object, additionalProperties: {type: string}}
    spec:
      description: A JobSpec. The dry run has the API server validate it.
      type: object
      required: [template]
      x-kubernetes-preserve-unknown-fields: true
      properties:
        template: {type: object, x-kubernetes-preserve-unknown-fields: true}
{{- end }}

{{- define "twinshore.recoverySpecBase" -}}
{{- $types := include "twinshore.fieldTypes" . | fromYaml -}}
type: object
required: [action]
properties:
  action:
    description: The command of `twinshore app` to run in this cluster.
    type: string
    enum: [failover, release, restore, drill, undelete]
  from: {{ merge (dict "description" "Only this cluster's applications. A release acts only in that cluster, and the other actions only elsewhere.") $types.name | toJson }}
  namespaces:
    description: The applications, in the order in which they are started. The default is all.
    type: array
    minItems: 1
    maxItems: 500
    items: {{ toJson $types.namespace }}
    x-kubernetes-list-type: set
  run:
    description: Starts the action, once. Without it, the action is only checked.
    type: object
    required: [until]
    properties:
      until:
        description: The run does not start after this time, which is in UTC and at most a day ahead.
        type: string
        format: date-time
        maxLength: 20
        pattern: '^2[0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$'
x-kubernetes-validations:
  - rule: "!has(oldSelf.run) || !has(self.run) || self.run != oldSelf.run || (self == oldSelf && (!has(self.namespaces) || self.namespaces.join(',') == oldSelf.namespaces.join(',')))"
    message: the spec cannot change during a run; remove run, or set a new one with the change
  - rule: "self.action != 'restore' || (has(self.namespaces) && (has(self.snapshot) || has(self.backup)))"
    message: a restore needs namespaces, and a snapshot or a backup
  - rule: "self.action != 'undelete' || (has(self.namespaces) && !has(self.from))"
    message: an undelete needs namespaces, and no from
  - rule: "self.action != 'release' || has(self.namespaces) || has(self.from)"
    message: a release needs namespaces or from
  - rule: "!(has(self.__as__) || has(self.group)) || (has(self.namespaces) && size(self.namespaces) == 1)"
    message: as and group need exactly one namespace
  - rule: "!has(self.backup) || has(self.namespaces)"
    message: backup needs namespaces
  - rule: "self.action != 'drill' || !has(self.__as__) || !has(self.namespaces) || self.__as__ != self.namespaces[0]"
    message: a drill needs another namespace in as
  - rule: "self.action != 'restore' || !has(self.isolate) || !self.isolate || (has(self.__as__) && has(self.namespaces) && self.__as__ != self.namespaces[0])"
    message: isolate needs another namespace in as
{{- end }}

{{/* The schema of a Recovery's spec, as JSON. Each field of the table is allowed only for its actions. */}}
{{- define "twinshore.recoverySpec" -}}
{{- $types := include "twinshore.fieldTypes" . | fromYaml }}
{{- $spec := include "twinshore.recoverySpecBase" . | fromYaml }}
{{- $rules := get $spec "x-kubernetes-validations" }}
{{- range .Files.Lines "recovery-fields.tbl" }}
  {{- if hasPrefix "FIELD(" . }}
    {{- $row := trimPrefix "FIELD(" . | trimSuffix ")" | printf "[%s]" | fromJsonArray }}
    {{- $path := first $row }}
    {{- $inRun := hasPrefix "run." $path }}
    {{- $schema := merge (dict "description" (last $row)) (get $types (index $row 2)) }}
    {{- $_ := set (ternary $spec.properties.run $spec $inRun).properties (trimPrefix "run." $path) $schema }}
    {{- $actions := index $row 3 | splitList " " }}
    {{- if lt (len $actions) 5 }}
      {{- $absent := printf "%s!has(self.%s)" (ternary "!has(self.run) || " "" $inRun) (eq $path "as" | ternary "__as__" $path) }}
      {{- $rules = append $rules (dict "rule" (printf "%s || self.action in %s" $absent (toJson $actions)) "message" (printf "%s applies only to: %s" $path (join ", " $actions))) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- set $spec "x-kubernetes-validations" $rules | toJson }}
{{- end }}
