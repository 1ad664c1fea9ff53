{{- if include "twinshore.recovers" . }}
{{- if not .Values.agent.enabled }}{{ fail "recovery.enabled requires agent.enabled" }}{{ end }}
{{- $name := printf "%s-recovery" .Release.Name }}
{{- $labels := include "twinshore.labels" (list . "recovery") }}
{{- $managed := include "twinshore.managed" . }}
{{- $pools := include "twinshore.pools" . | fromJsonArray }}
{{- $secrets := .Values.recovery.adminSecrets | default dict | deepCopy }}
{{- $names := list }}
{{- range $pools }}{{ $names = append $names (toString .name) }}{{ end }}
{{- range keys $secrets }}
  {{- if not (has . $names) }}{{ fail (printf "recovery.adminSecrets names %s, which is not a pool" .) }}{{ end }}
{{- end }}
{{- if $managed }}{{ $_ := merge $secrets (dict (toString .Values.sites.pool) (print .Release.Name "-operator")) }}{{ end }}
apiVersion: v1
kind: ServiceAccount
{{ include "twinshore.metadata" (list . "recovery") }}
---
# An application can consist of any kind of object, including roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: apps/v1
kind: Deployment
{{ include "twinshore.metadata" (list . "recovery") }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        checksum/config: {{ include "twinshore.config" . | sha256sum | quote }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "twinshore.controllerPod" . | nindent 6 }}
      containers:
        - name: recovery
          {{- include "twinshore.image" . | nindent 10 }}
          command: [twinshore-app, controller, --config, /etc/twinshore/csi.yaml, --driver-namespace, {{ quote .Release.Namespace }}]
          args: [--interval={{ .Values.recovery.interval | default "5m" }}]
          resources: {{ .Values.recovery.resources | default dict | toJson }}
          {{- include "twinshore.unprivileged" . | nindent 10 }}
          volumeMounts:
            - {name: settings, mountPath: /etc/twinshore, readOnly: true}
      volumes:
        # Not "config": `twinshore app` takes its certificates from the volumes of that name.
        - name: settings
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: {{ .Release.Name }}-csi{{ if $managed }}-sites{{ end }}}
              {{- range $pool := $pools }}
              {{- range $kind, $secret := dict "admin" (get $secrets (toString .name) | default .adminSecret) "nbd" .nbdSecret }}
              {{- if $secret }}
              - secret:
                  name: {{ quote $secret }}
                  items:
                    - {key: ca.crt, path: {{ $kind }}/{{ $pool.name }}/ca-cert.pem}
                    - {key: tls.crt, path: {{ $kind }}/{{ $pool.name }}/client-cert.pem}
                    - {key: tls.key, path: {{ $kind }}/{{ $pool.name }}/client-key.pem}
              {{- end }}
              {{- end }}
              {{- end }}
{{- end }}
