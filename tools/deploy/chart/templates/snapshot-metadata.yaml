{{- $tracking := .Values.changedBlockTracking | default dict }}
{{- if $tracking.enabled }}
{{- if not .Values.snapshots.enabled }}{{ fail "changedBlockTracking.enabled requires snapshots.enabled" }}{{ end }}
{{- $name := printf "%s-snapshot-metadata" .Release.Name }}
{{- $_ := required "changedBlockTracking needs a tlsSecret" $tracking.tlsSecret }}
{{- $authority := $tracking.caCert | default "" | b64enc | default (lookup "v1" "Secret" .Release.Namespace $tracking.tlsSecret | dig "data" "ca.crt" "") }}
apiVersion: v1
kind: Service
{{ include "twinshore.metadata" (list . "snapshot-metadata") }}
spec:
  selector: {{ include "twinshore.labels" (list . "controller") }}
  ports:
    - {name: grpc, port: 6443, targetPort: metadata}
---
# Backup programs and the sidecar find it under the driver's name.
apiVersion: cbt.storage.k8s.io/v1beta1
kind: SnapshotMetadataService
metadata:
  name: {{ quote .Values.driver }}
spec:
  address: {{ $name }}.{{ .Release.Namespace }}.svc:6443
  audience: {{ $name }}.{{ .Release.Namespace }}
  caCert: {{ required "changedBlockTracking needs a caCert, or an existing tlsSecret with the key ca.crt" $authority | quote }}
---
# The sidecar authenticates and authorizes its clients. The controller's role already covers the snapshots.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
rules:
  - {apiGroups: [cbt.storage.k8s.io], resources: [snapshotmetadataservices], resourceNames: [{{ quote .Values.driver }}], verbs: [get]}
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
  - {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ .Release.Name }}-controller, namespace: {{ quote .Release.Namespace }}}
{{- end }}
