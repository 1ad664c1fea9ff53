apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ .Values.driver }}
spec:
  attachRequired: true # publishing is the fence
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
  storageCapacity: {{ (.Values.topology | default dict).enabled | default false }}
{{- if not (include "twinshore.managed" .) }}
---
apiVersion: v1
kind: ConfigMap
{{ include "twinshore.metadata" (list . "csi") }}
data:
  csi.yaml: |
    {{- include "twinshore.config" . | nindent 4 }}
  {{- if .Values.sites.members }}
  # Its sites are lost with this cluster. A supervisor of an earlier version would refuse a new key in csi.yaml.
  hosted-pool: {{ include "twinshore.text" .Values.sites.pool | quote }}
  {{- end }}
{{- end }}
{{- range $name, $class := .Values.storageClasses }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ $name }}
  annotations: {{ $class.annotations | default dict | toJson }}
provisioner: {{ $.Values.driver }}
allowVolumeExpansion: true
reclaimPolicy: {{ $class.reclaimPolicy | default "Delete" }}
{{- with $class.volumeBindingMode }}
volumeBindingMode: {{ . }}
{{- end }}
mountOptions: {{ $class.mountOptions | default list | toJson }}
parameters:
  {{- range $key, $value := $class.parameters }}
  {{ $key }}: {{ include "twinshore.text" $value | quote }}
  {{- end }}
{{- end }}
{{- if .Values.snapshots.enabled }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ .Release.Name }}
driver: {{ .Values.driver }}
deletionPolicy: Delete
{{- else if .Values.snapshots.groups }}
{{- fail "snapshots.groups requires snapshots.enabled" }}
{{- end }}
