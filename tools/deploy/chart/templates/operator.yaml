{{- if include "twinshore.runsSites" . }}
{{- $name := printf "%s-operator" .Release.Name }}
{{- $labels := include "twinshore.labels" (list . "operator") }}
{{- $managed := include "twinshore.managed" . }}
{{- $roster := lookup "v1" "ConfigMap" .Release.Namespace (print .Release.Name "-roster") | dig "data" dict }}
{{- $hadMembers := or $roster (and (lookup "v1" "ConfigMap" .Release.Namespace (print .Release.Name "-csi")) (lookup "policy/v1" "PodDisruptionBudget" .Release.Namespace (print .Release.Name "-sites"))) }}
{{- if ternary (not $managed) (and $managed $hadMembers) (hasKey $roster "sites.json") }}
{{- fail (printf "cannot convert a pool between sites.members and sites.nodeSelector: its volumes would be left behind. To start an empty pool, uninstall the release and delete the ConfigMap %s-roster" .Release.Name) }}
{{- end }}
{{- $pool := include "twinshore.pools" . | fromJsonArray | last }}
{{- $settings := dict "release" .Release.Name "namespace" .Release.Namespace "podLabels" (include "twinshore.siteLabels" . | fromJson) }}
{{- $_ := set $settings "intervalSeconds" (.Values.sites.operatorIntervalSeconds | default 2) }}
{{- $_ := set $settings "storeSize" (include "twinshore.text" .Values.sites.storeSize) }}
{{- $_ := set $settings "rollingUpdate" (.Values.sites.rollingUpdate | default false) }}
{{- $_ := set $settings "csi" (include "twinshore.config" . | fromYaml) }}
{{- $_ := set $settings "identity" (include "twinshore.identity" . | fromJson) }}
{{- $_ := set $settings "backup" (include "twinshore.backup" . | fromJsonArray) }}
{{- $backup := .Values.backup | default dict }}
{{- $pairing := $backup.pairing | default dict }}
{{- $_ := set $settings "survey" (dict "pool" (toString .Values.sites.pool) "targets" (keys ($backup.targets | default dict) | sortAlpha)
      "pairing" ($pairing.target | default "") "copies" ($pairing.copies | default 2 | toString)
      "separate" ((.Values.recovery | default dict).separateNamespaces | default list)) }}
{{- $_ := set $settings "distant" (.Values.sites.distant | default list) }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "operator.json" "{}" | fromJson }}
  {{- $before := get .podLabels "twinshore/pool" | toString }}
  {{- if ne $before (toString $.Values.sites.pool) }}
    {{- fail (printf "cannot change sites.pool from %q: the running sites would lose their disruption budget" $before) }}
  {{- end }}
  {{- if ne .csi.cluster $settings.csi.cluster }}
    {{- fail (printf "cannot change cluster from %q: the existing volumes belong to that name" .csi.cluster) }}
  {{- end }}
{{- end }}
{{- if $managed }}
  {{- if gt (len .Release.Name) 32 }}{{ fail "with sites.nodeSelector, the release's name has at most 32 characters" }}{{ end }}
  {{- $sets := dict }}
  {{- $inspections := dict }}
  {{- range $kind := list "file" "devices" }}
    {{- $site := dict "name" "@SITE@" "node" "@NODE@" "secret" (print $.Release.Name "-site-@SITE@") "devices" (eq $kind "devices") }}
    {{- $_ := set $inspections $kind (include "twinshore.inspection" (list $ $site.devices) | fromYaml) }}
    {{- $_ := set $sets $kind (include "twinshore.site" (list $ $site) | fromYaml) }}
  {{- end }}
  {{- $selector := dict }}
  {{- range $key, $value := .Values.sites.nodeSelector }}{{ $_ := set $selector $key (include "twinshore.text" $value) }}{{ end }}
  {{- $_ := merge $settings (dict "adminSecret" $name "driverSecret" $pool.adminSecret "nbdSecret" $pool.nbdSecret "statefulSets" $sets) }}
  {{- $_ := set $settings "nodeSelector" $selector }}
  {{- $_ := set $settings "inspections" $inspections }}
  {{- $_ := set $settings "evacuate" (.Values.sites.evacuate | default "auto") }}
  {{- $_ := set $settings "tolerateTaints" (include "twinshore.addsTolerations" . | empty | not) }}
  {{- $_ := set $settings "zoneLabel" (include "twinshore.zoneLabel" .) }}
  {{- $_ := set $settings "config" (include "twinshore.siteConfig" . | fromYaml) }}
  {{- $_ := set $settings "devices" (.Values.sites.devices | default list) }}
{{- else }}
  {{- if .Values.sites.devices }}{{ fail "sites.devices needs sites.nodeSelector; give each of sites.members its own devices" }}{{ end }}
  {{- $members := list }}
  {{- range .Values.sites.members }}
    {{- $members = append $members (dict "name" .name "admin" (include "twinshore.address" (list . 7782)) "witness" (.witness | default false) "file" (not (or .witness .devices))) }}
  {{- end }}
  {{- $_ := merge $settings (dict "adminSecret" .Values.sites.adminSecret "nbdSecret" (.Values.sites.nbdSecret | default "") "members" $members) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
{{ include "twinshore.metadata" (list . "operator") }}
data:
  operator.json: {{ toJson $settings | quote }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "twinshore.metadata" (list . "operator") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [list, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list]}
  - {apiGroups: [""], resources: [namespaces], verbs: [get]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "twinshore.metadata" (list . "operator") }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, patch, delete{{ if $managed }}, create{{ end }}]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, create, update, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, create, update]}
  {{- if $managed }}
  - {apiGroups: [""], resources: [secrets], verbs: [get, list, create, update, delete]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [list, create, update, delete]}
  {{- else }}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [list]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ quote .Values.sites.adminSecret }}{{ with .Values.sites.nbdSecret }}, {{ quote . }}{{ end }}{{ range (.Values.backup | default dict).targets }}, {{ quote .secret }}{{ end }}], verbs: [get]}
  {{- end }}
{{- range $kind := list "ClusterRole" "Role" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- if eq $kind "Role" }}
  namespace: {{ quote $.Release.Namespace }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
{{ include "twinshore.metadata" (list . "operator") }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        checksum/config: {{ toJson $settings | sha256sum | quote }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "twinshore.controllerPod" . | nindent 6 }}
      containers:
        - name: operator
          {{- include "twinshore.image" . | nindent 10 }}
          command: [twinshore-operator, run]
          resources: {{ toJson .Values.controller.resources }}
          {{- include "twinshore.unprivileged" . | nindent 10 }}
          volumeMounts:
            - {name: settings, mountPath: /etc/twinshore, readOnly: true}
      volumes:
        - name: settings
          projected: # the last two are for `twinshore`; the operator creates them
            sources:
              - configMap: {name: {{ $name }}}
              - configMap: {name: {{ .Release.Name }}-client, optional: true}
              - secret: {name: {{ quote $settings.adminSecret }}, optional: true}
{{- end }}
