{{- $labels := include "twinshore.labels" (list . "controller") -}}
apiVersion: apps/v1
kind: Deployment
{{ include "twinshore.metadata" (list . "controller") }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        checksum/config: {{ include "twinshore.config" . | sha256sum | quote }}
    spec:
      serviceAccountName: {{ .Release.Name }}-controller
      {{- include "twinshore.controllerPod" . | nindent 6 }}
      affinity:
        {{- with .Values.controller.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity: # not required, so that a rollout can finish on a single node
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
        {{- end }}
      containers:
        - name: driver
          {{- include "twinshore.image" . | nindent 10 }}
          command: [twinshore-csi, --controller, --endpoint, /csi/csi.sock{{ if .Values.addons.enabled }}, --addons, /csi/addons.sock{{ end }}]
          {{- $args := .Values.controller.extraArgs | default list }}
          {{- with include "twinshore.metricsPort" (list . "controller") }}
          {{- $args = append $args (printf "--metrics=[$(POD_IP)]:%s" .) }}
          ports: [{name: metrics, containerPort: {{ . }}}]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          {{- end }}
          args: {{ toJson $args }}
          resources: {{ toJson .Values.controller.resources }}
          {{- include "twinshore.unprivileged" . | nindent 10 }}
          {{- include "twinshore.liveness" (list . "/csi/csi.sock") | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: config, mountPath: /etc/twinshore, readOnly: true}
        {{- range $name, $sidecar := .Values.sidecars }}
        {{- if and $sidecar.image (or (ne $name "snapshotter") $.Values.snapshots.enabled) }}
        - name: {{ $name }}
          image: {{ quote $sidecar.image }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            {{- if and (eq $name "snapshotter") $.Values.snapshots.groups }}
            - --feature-gates=CSIVolumeGroupSnapshot=true
            {{- end }}
            {{- range $sidecar.args }}
            - {{ quote . }}
            {{- end }}
          resources: {{ toJson $.Values.controller.resources }}
          {{- include "twinshore.unprivileged" . | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
        {{- end }}
        {{- if .Values.addons.enabled }}
        {{- include "twinshore.addonsSidecar" (list . .Values.addons.controllerPort) | nindent 8 }}
        {{- end }}
        {{- range .Values.controller.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        {{- include "twinshore.configVolume" (list . "admin") | nindent 8 }}
