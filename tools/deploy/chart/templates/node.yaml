{{- $kubelet := .Values.node.kubeletDir }}
{{- $socket := printf "%s/plugins/%s/csi.sock" $kubelet .Values.driver }}
{{- range $role := list "node" "supervisor" }}
{{- $labels := include "twinshore.labels" (list $ $role) }}
{{- $reclaims := and (eq $role "node") $.Values.addons.reclaimSpace }}
{{- $zoned := and (eq $role "node") ($.Values.topology | default dict).enabled }}
{{- $fast := and (eq $role "node") (include "twinshore.fastFailover" $) }}
---
apiVersion: apps/v1
kind: DaemonSet
{{ include "twinshore.metadata" (list $ $role) }}
spec:
  {{- if eq $role "supervisor" }}
  updateStrategy: {type: OnDelete} # a restart pauses the node's I/O, so the administrator chooses when
  {{- end }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        checksum/config: {{ include "twinshore.config" $ | sha256sum | quote }}
    spec:
      automountServiceAccountToken: {{ or $reclaims $zoned $fast | empty | not }}
      {{- if or $reclaims $zoned $fast }}
      serviceAccountName: {{ $.Release.Name }}-node
      {{- end }}
      {{- if $reclaims }}
      securityContext: {runAsUser: 0} # the owner of the socket
      {{- end }}
      priorityClassName: {{ include "twinshore.priority" (list $ "node") }}
      hostNetwork: true # the nbd driver's netlink family exists only there
      dnsPolicy: ClusterFirstWithHostNet
      imagePullSecrets: {{ toJson $.Values.image.pullSecrets }}
      nodeSelector: {{ toJson $.Values.node.nodeSelector }}
      tolerations: {{ toJson $.Values.node.tolerations }}
      containers:
        - name: {{ $role }}
          {{- include "twinshore.image" $ | nindent 10 }}
          {{- if $zoned }}
          command: # the downward API does not offer a node's labels
            - sh
            - -ec
            - zone=`twinshore-operator zone "$NODE_NAME" "$0"`; exec twinshore-csi --node --zone="$zone" "$@"
            - {{ include "twinshore.zoneLabel" $ | quote }}
          {{- else }}
          command: [twinshore-csi, --{{ $role }}]
          {{- end }}
          resources: {{ eq $role "node" | ternary (toJson $.Values.node.resources) (include "twinshore.supervisorResources" $) }}
          securityContext: {privileged: true}
          {{- if eq $role "node" }}
          args:
            - --node-name=$(NODE_NAME)
            - --endpoint={{ $socket }}
            - --registration={{ $kubelet }}/plugins_registry/{{ $.Values.driver }}.sock
            {{- if $fast }}
            - --fast-failover={{ $.Release.Namespace }}
            {{- end }}
            {{- if $reclaims }}
            - --addons=/csi/addons.sock
            {{- end }}
          {{- with include "twinshore.metricsPort" (list $ "node") }}
            - --metrics=[$(POD_IP)]:{{ . }}
          ports: [{name: metrics, containerPort: {{ . }}}]
          {{- end }}
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- if $fast }}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
            {{- end }}
          {{- include "twinshore.liveness" (list $ $socket) | nindent 10 }}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/twinshore, readOnly: true}
            - {name: state, mountPath: /run/twinshore-csi}
            - {name: dev, mountPath: /dev}
            {{- if eq $role "node" }}
            - {name: kubelet, mountPath: {{ $kubelet }}, mountPropagation: Bidirectional}
            {{- end }}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
        {{- if $reclaims }}
            - {name: socket, mountPath: /csi}
        {{- include "twinshore.addonsSidecar" (list $ "/csi" $.Values.addons.nodePort) | nindent 8 }}
        {{- end }}
      volumes:
        {{- if $reclaims }}
        - {name: socket, emptyDir: {}}
        {{- end }}
        - {name: state, hostPath: {path: /run/{{ $.Values.driver }}, type: DirectoryOrCreate}}
        - {name: modules, hostPath: {path: /lib/modules}}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
        {{- if eq $role "node" }}
        - {name: kubelet, hostPath: {path: {{ $kubelet }}, type: Directory}}
        {{- include "twinshore.configVolume" (list $ "none") | nindent 8 }}
        {{- else }}
        {{- include "twinshore.configVolume" (list $ "nbd") | nindent 8 }}
        {{- end }}
{{- end }}
