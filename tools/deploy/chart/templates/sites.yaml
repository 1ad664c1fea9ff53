{{- $pool := .Values.sites }}
{{- $voters := include "twinshore.voters" $pool.members | fromJsonArray }}
{{- range $pool.members }}
{{- $component := list $ (print "site-" .name) }}
{{- $labels := include "twinshore.labels" $component }}
---
apiVersion: v1
kind: ConfigMap
{{ include "twinshore.metadata" $component }}
data:
  config.yaml: |
    {{- if .witness }}
    name: {{ quote .name }}
    state: /data/quorum
    {{- with pick $pool.config "timers" "log" }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- else }}
    site: {{ quote .name }}
    store: /data/store
    admin_listen: {{ include "twinshore.address" (list . 7782) | quote }}
    nbd:
      listen: [{{ include "twinshore.address" (list . 10809) | quote }}]
      {{- if $pool.nbdSecret }}
      tls: required
      client_certs: required
      {{- end }}
    sites:
      {{- range $pool.members }}
      {{- if not .witness }}
      - name: {{ quote .name }}
        address: {{ include "twinshore.address" (list . 7780) | quote }}
        async: {{ .async | default false }}
      {{- end }}
      {{- end }}
    {{- with $pool.config }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- end }}
    {{- if and (gt (len $voters) 1) (has .name $voters) }}
    quorum:
      members:
        {{- range $pool.members }}
        {{- if has .name $voters }}
        - {name: {{ quote .name }}, address: {{ include "twinshore.address" (list . 7781) | quote }}}
        {{- end }}
        {{- end }}
    {{- end }}
    metrics: {listen: {{ include "twinshore.address" (list . 9780) | quote }}}
    tls: {ca: /etc/twinshore/ca.crt, cert: /etc/twinshore/tls.crt, key: /etc/twinshore/tls.key}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "twinshore.metadata" $component }}
spec:
  serviceName: {{ $.Release.Name }}-site
  updateStrategy: {type: OnDelete} # restart one member at a time, when all groups are in sync
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ set (fromJson $labels) "twinshore/pool" $pool.pool | toJson }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ include "twinshore.priority" (list $ "sites") }}
      hostNetwork: true # storage must not depend on the pod network or on cluster DNS
      imagePullSecrets: {{ toJson $.Values.image.pullSecrets }}
      nodeSelector: {kubernetes.io/hostname: {{ required "each of sites.members needs a node" .node | quote }}}
      tolerations: {{ toJson $.Values.node.tolerations }}
      containers:
        - name: site
          {{- include "twinshore.image" $ | nindent 10 }}
          {{- include "twinshore.unprivileged" $ | nindent 10 }}
          {{- if .witness }}
          command: [twinshore-witness, --config, /etc/twinshore/config.yaml]
          {{- else }}
          command:
            - sh
            - -ec
            - |
              if [ ! -e /data/store ]; then
                rm -f /data/store.new
                twinshore store format /data/store.new --size {{ squote $pool.storeSize }}
                mv /data/store.new /data/store
                sync /data
              fi
              exec twinshored --config /etc/twinshore/config.yaml
          resources: {{ toJson $pool.resources }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: {{ add 9780 (.portOffset | default 0) }}}
          readinessProbe:
            httpGet: {host: {{ quote .address }}, port: {{ add 9780 (.portOffset | default 0) }}, path: /healthz}
            timeoutSeconds: 10
          volumeMounts:
            - {name: config, mountPath: /etc/twinshore, readOnly: true}
            - {name: data, mountPath: /data}
            - {name: run, mountPath: /run/twinshore}
            - {name: watermarks, mountPath: /dev/shm}
      volumes:
        - {name: data, hostPath: {path: {{ $pool.hostPath }}/{{ .name }}, type: DirectoryOrCreate}}
        - {name: run, emptyDir: {}}
        - name: watermarks # must outlive the pod, but not the node's boot
          hostPath: {path: /run/twinshore-watermarks{{ $pool.hostPath }}/{{ .name }}, type: DirectoryOrCreate}
        - name: config
          projected:
            defaultMode: 0400
            sources:
              - configMap: {name: {{ $.Release.Name }}-site-{{ .name }}}
              - secret: {name: {{ required "each of sites.members needs a secret" .secret | quote }}}
{{- end }}
{{- if $pool.members }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "twinshore.metadata" (list . "sites") }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/instance: {{ quote .Release.Name }}, twinshore/pool: {{ quote $pool.pool }}}
{{- end }}
