{{- if .Values.agent.enabled }}
{{- $name := printf "%s-agent" .Release.Name }}
{{- $labels := include "twinshore.labels" (list . "agent") }}
apiVersion: v1
kind: ServiceAccount
{{ include "twinshore.metadata" (list . "agent") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
rules:
  {{- if .Values.agent.standby }}
  # An application can consist of any kind of object, including roles.
  - {apiGroups: ["*"], resources: ["*"], verbs: ["*"]}
  {{- else }}
  # To capture, and to run hooks.
  - {apiGroups: ["*"], resources: ["*"], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [namespaces, persistentvolumes], verbs: [patch]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [create]}
  # To stop an application that has moved to another cluster.
  - {apiGroups: [apps], resources: [deployments, statefulsets, replicasets, daemonsets], verbs: [patch]}
  - {apiGroups: [""], resources: [replicationcontrollers], verbs: [patch]}
  - {apiGroups: [batch], resources: [cronjobs], verbs: [patch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [patch, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [delete]}
  {{- if include "twinshore.protections" . }}
  - {apiGroups: [app.twinshore], resources: [protections], verbs: [create, delete]}
  - {apiGroups: [app.twinshore], resources: [protections/status], verbs: [update]}
  {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: apps/v1
kind: Deployment
{{ include "twinshore.metadata" (list . "agent") }}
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
        - name: agent
          {{- include "twinshore.image" . | nindent 10 }}
          command: [twinshore-app, agent, --config, /etc/twinshore/csi.yaml, --driver-namespace, {{ quote .Release.Namespace }}]
          {{- $args := .Values.agent.extraArgs }}
          {{- if include "twinshore.protections" . }}
          {{- $args = append ($args | default list) "--protections" }}
          {{- with include "twinshore.metricsPort" (list . "agent") }}
          {{- $args = append $args (printf "--metrics=[$(POD_IP)]:%s" .) }}
          ports: [{name: metrics, containerPort: {{ . }}}]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          {{- end }}
          {{- end }}
          args: {{ toJson $args }}
          resources: {{ toJson .Values.agent.resources }}
          {{- include "twinshore.unprivileged" . | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /etc/twinshore, readOnly: true}
      volumes:
        {{- include "twinshore.configVolume" (list . "admin" "nbd") | nindent 8 }}
{{- else if .Values.agent.standby }}
{{- fail "agent.standby requires agent.enabled" }}
{{- else if .Values.agent.protections }}
{{- fail "agent.protections requires agent.enabled" }}
{{- end }}
