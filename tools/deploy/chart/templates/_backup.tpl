{{/* Values as command-line options, in a JSON array: keepDaily becomes --keep-daily, and a list repeats its option. */}}
{{- define "twinshore.options" -}}
{{- $words := list }}
{{- range $key, $value := . }}
  {{- range kindIs "slice" $value | ternary $value (list $value) }}
    {{- $text := kindIs "bool" . | ternary "off" (include "twinshore.text" .) }}{{/* YAML reads off as false. */}}
    {{- $words = append $words (printf "--%s=%s" (kebabcase $key) $text) }}
  {{- end }}
{{- end }}
{{- toJson $words }}
{{- end }}

{{/* The settings of the cluster that `backup` declares, each with the command that stores it, as a JSON array. */}}
{{- define "twinshore.backup" -}}
{{- $backup := .Values.backup | default dict }}
{{- $all := list }}
{{- range $name, $target := $backup.targets }}
  {{- $options := omit $target "location" "secret" | include "twinshore.options" | fromJsonArray }}
  {{- $command := concat (list "backup" "target" "add" $name $target.location "--replace") $options }}
  {{- $all = append $all (dict "setting" (print "target." $name) "secret" $target.secret "command" $command) }}
{{- end }}
{{- /* These patterns catch common mistakes early. The operator reports whatever else the engine refuses. */}}
{{- $time := " *([01]?[0-9]|2[0-3])(: *[0-5]?[0-9]){1,2}$" }}
{{- $forms := dict "every" (list "[0-9] *\\pL" "6h") "daily" (list (print "^" $time) "02:00")
      "weekly" (list (print "(?i)^(sun|mon|tue|wed|thu|fri|sat)[a-z]*[@ ]" $time) "sun@02:00")
      "monthly" (list (print "^ *(last|0?[1-9]|[12][0-9]|3[01])[@ ]" $time) "1@02:00") }}
{{- range $name, $schedule := $backup.schedules }}
  {{- if and $schedule.backup (not (hasKey ($backup.targets | default dict) ($schedule.backup | default ""))) }}
    {{- fail (printf "backup.schedules.%s.backup is %q, which is not one of backup.targets" $name $schedule.backup) }}
  {{- end }}
  {{- if ne (pick $schedule "every" "daily" "weekly" "monthly" | len) 1 }}
    {{- fail (printf "backup.schedules.%s needs exactly one of every, daily, weekly and monthly" $name) }}
  {{- end }}
  {{- range $kind, $form := $forms }}
    {{- if and (hasKey $schedule $kind) (not (regexMatch (first $form) (get $schedule $kind))) }}
      {{- fail (printf "backup.schedules.%s.%s is %q; expected a value such as %q" $name $kind (get $schedule $kind) (last $form)) }}
    {{- end }}
  {{- end }}
  {{- $options := merge (deepCopy $schedule) (dict "selector" (print "csi/schedule=" $name)) | include "twinshore.options" | fromJsonArray }}
  {{- $all = append $all (dict "setting" (print "policy." $name) "command" (concat (list "policy" "default" "set" $name "--yes") $options)) }}
{{- end }}
{{- with $backup.keepDeleted }}
  {{- $all = append $all (dict "setting" "default.keep-deleted" "command" (list "settings" "set" (print "--keep-deleted=" .))) }}
{{- end }}
{{- with $backup.pairing }}
  {{- if not (hasKey ($backup.targets | default dict) (.target | default "")) }}
    {{- fail "backup.pairing.target must be one of backup.targets" }}
  {{- end }}
  {{- $cluster := required "backup.pairing needs a value for cluster, which must differ from that of the other cluster" $.Values.cluster }}
  {{- $options := merge (omit . "target") (dict "as" $cluster) | include "twinshore.options" | fromJsonArray }}
  {{- $all = append $all (dict "setting" (print "standby." .target) "command" (concat (list "standby" "default" "set" .target) $options)) }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The values on which the volumes of a pool in this cluster depend. */}}
{{- define "twinshore.identity" -}}
{{- $kind := include "twinshore.managed" . | empty | ternary "members" "nodeSelector" }}
{{- dict "cluster" (include "twinshore.config" . | fromYaml).cluster "sites.pool" (toString .Values.sites.pool) "sites" $kind | toJson }}
{{- end }}
