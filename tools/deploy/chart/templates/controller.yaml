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
      priorityClassName: system-cluster-critical
      hostNetwork: {{ .Values.controller.hostNetwork }}
      dnsPolicy: ClusterFirstWithHostNet
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: driver
          {{- include "twinshore.image" . | nindent 10 }}
          command: [twinshore-csi, --controller, --endpoint, /csi/csi.sock]
          args: {{ toJson .Values.controller.extraArgs }}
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
        {{- range .Values.controller.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        {{- include "twinshore.configVolume" (list . "admin") | nindent 8 }}
