{{- if .Values.addons.enabled }}
{{- $name := printf "%s-addons" .Release.Name }}
{{- $accounts := list (printf "%s-controller" .Release.Name) }}
{{- if .Values.addons.reclaimSpace }}
{{- $accounts = append $accounts (printf "%s-node" .Release.Name) }}
apiVersion: v1
kind: ServiceAccount
{{ include "twinshore.metadata" (list . "node") }}
{{- end }}
---
# csi-addons resources name a Secret for the driver, which needs none. This one is empty.
apiVersion: v1
kind: Secret
{{ include "twinshore.metadata" (list . "addons") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get]}
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "twinshore.metadata" (list . "addons") }}
rules:
  - {apiGroups: [csiaddons.openshift.io], resources: [csiaddonsnodes], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [""], resources: [secrets], resourceNames: {{ prepend (.Values.addons.encryptionSecrets | default list) $name | toJson }}, verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get]}
  - {apiGroups: [apps], resources: [deployments/finalizers, daemonsets/finalizers], verbs: [update]}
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
  {{- range $accounts }}
  - {kind: ServiceAccount, name: {{ . }}, namespace: {{ quote $.Release.Namespace }}}
  {{- end }}
{{- end }}
{{- range $class, $settings := .Values.addons.replicationClasses }}
{{- $parameters := merge (dict) ($settings.parameters | default dict) (dict "schedulingInterval" "1m") }}
{{- range $kind, $prefix := dict "Volume" "" "VolumeGroup" "group-" }}
{{- if or (not $prefix) $settings.groups }}
---
apiVersion: replication.storage.openshift.io/v1alpha1
kind: {{ $kind }}ReplicationClass
metadata:
  name: {{ quote $class }}
  labels: {{ $settings.labels | default dict | toJson }}
spec:
  provisioner: {{ $.Values.driver }}
  parameters:
    replication.storage.openshift.io/{{ $prefix }}replication-secret-name: {{ $name }}
    replication.storage.openshift.io/{{ $prefix }}replication-secret-namespace: {{ quote $.Release.Namespace }}
    {{- range $key, $value := $parameters }}
    {{ $key }}: {{ quote $value }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- else if .Values.addons.reclaimSpace }}
{{- fail "addons.reclaimSpace requires addons.enabled" }}
{{- end }}
