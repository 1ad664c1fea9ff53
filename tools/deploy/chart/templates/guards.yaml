{{- if and .Values.sites.distant (not (include "twinshore.managed" .)) }}
{{- fail "sites.distant needs sites.nodeSelector; in pools and sites.members, mark a distant site with async: true" }}
{{- end }}
{{- $names := list }}
{{- range .Values.sites.distant }}
  {{- if has .name $names }}{{ fail (printf "sites.distant lists %s twice" .name) }}{{ end }}
  {{- $names = append $names .name }}
{{- end }}
{{- if include "twinshore.runsSites" . }}
# The API server refuses to change these values, also where the chart cannot look up the installed ones.
apiVersion: v1
kind: ConfigMap
{{ include "twinshore.metadata" (list . "identity") }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
immutable: true
data: {{ include "twinshore.identity" . }}
{{- else if include "twinshore.backup" . | fromJsonArray }}
{{- fail "backup needs sites in this cluster; for other pools, run 'twinshore backup target add' and 'twinshore policy default set'" }}
{{- end }}
{{- if ne (toString .Values.uninstallGuard) "false" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ trunc 46 .Release.Name }}-volumes-detached
  namespace: {{ quote .Release.Namespace }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ include "twinshore.labels" (list . "uninstall") }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ .Release.Name }}-controller
      {{- include "twinshore.controllerPod" . | nindent 6 }}
      containers:
        - name: check
          {{- include "twinshore.image" . | nindent 10 }}
          command: [twinshore-operator, detached, {{ quote .Values.driver }}]
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.controller.resources }}
          {{- include "twinshore.unprivileged" . | nindent 10 }}
{{- end }}
