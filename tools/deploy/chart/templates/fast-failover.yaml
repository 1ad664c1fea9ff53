{{- $fast := include "twinshore.fastFailover" . }}
{{- $namespace := .Release.Namespace }}
{{- if $fast }}
{{- range list (list "node" $namespace "create, patch, delete") (list "controller" $namespace "list, patch, deletecollection") (list "controller" "kube-node-lease" "get") }}
{{- $account := printf "%s-%s" $.Release.Name (first .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $account }}-leases, namespace: {{ index . 1 | quote }}}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [{{ last . }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $account }}-leases, namespace: {{ index . 1 | quote }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}-leases}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ quote $namespace }}}
{{- end }}
{{- end }}
{{- $ends := and .Release.IsUpgrade (not (.Values.nodeFailover | default dict).enabled) (lookup "rbac.authorization.k8s.io/v1" "Role" $namespace (print .Release.Name "-controller-leases")) }}
{{- if or $fast $ends }}
---
# No controller will be left to remove the taints. This runs after the uninstall guard, while the account still has its rights.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ trunc 46 .Release.Name }}-untaint
  namespace: {{ quote $namespace }}
  annotations:
    helm.sh/hook: {{ if $fast }}pre-delete{{ else }}pre-upgrade{{ end }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ include "twinshore.labels" (list . "untaint") }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ .Release.Name }}-controller
      {{- include "twinshore.controllerPod" . | nindent 6 }}
      containers:
        - name: untaint
          {{- include "twinshore.image" . | nindent 10 }}
          command: [twinshore-operator, untaint, {{ quote .Values.driver }}, {{ quote $namespace }}]
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.controller.resources }}
          {{- include "twinshore.unprivileged" . | nindent 10 }}
{{- end }}
