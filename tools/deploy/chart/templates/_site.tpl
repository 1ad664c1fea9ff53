{{/* Not empty if the operator chooses the nodes of the pool in this cluster. */}}
{{- define "twinshore.managed" -}}
{{- if and .Values.sites.nodeSelector .Values.sites.members }}{{ fail "set either sites.nodeSelector or sites.members" }}{{ end }}
{{- if .Values.sites.nodeSelector }}true{{ end }}
{{- end }}

{{- define "twinshore.runsSites" -}}
{{- if or (include "twinshore.managed" .) .Values.sites.members }}true{{ end }}
{{- end }}

{{- define "twinshore.siteLabels" -}}
{{ dict "app.kubernetes.io/instance" .Release.Name "twinshore/pool" .Values.sites.pool | toJson }}
{{- end }}

{{- define "twinshore.zoneLabel" -}}
{{ dig "zoneLabel" "topology.kubernetes.io/zone" (.Values.topology | default dict) }}
{{- end }}

{{/* Not empty if no store may be created on a node's root filesystem. */}}
{{- define "twinshore.requiresDisk" -}}
{{- $pool := .Values.sites }}
{{- if kindIs "bool" $pool.requireDisk | ternary $pool.requireDisk (and (include "twinshore.managed" .) (ne $pool.hostPath "/var/lib/twinshore")) }}true{{ end }}
{{- end }}

{{/* Not empty if the operator adds the sites' tolerations. One for all taints would make Karpenter ignore their budget. */}}
{{- define "twinshore.addsTolerations" -}}
{{- if and (include "twinshore.managed" .) (not (kindIs "slice" .Values.sites.tolerations)) (has (dict "operator" "Exists") (.Values.node.tolerations | default list)) }}true{{ end }}
{{- end }}

{{- define "twinshore.siteTolerations" -}}
{{- if include "twinshore.addsTolerations" . }}
  {{- $all := list (dict "operator" "Exists" "effect" "NoExecute") }}
  {{- range list "unschedulable" "not-ready" "unreachable" "disk-pressure" "memory-pressure" "pid-pressure" "network-unavailable" }}
    {{- $all = append $all (dict "key" (print "node.kubernetes.io/" .) "operator" "Exists") }}
  {{- end }}
  {{- toJson $all }}
{{- else }}
  {{- kindIs "slice" .Values.sites.tolerations | ternary .Values.sites.tolerations .Values.node.tolerations | toJson }}
{{- end }}
{{- end }}

{{/* The spec of the pod that inspects a node. Takes the root context and whether the operator will append devices. */}}
{{- define "twinshore.inspection" -}}
{{- $root := first . }}
{{- $pool := $root.Values.sites -}}
restartPolicy: Never
automountServiceAccountToken: false
priorityClassName: {{ include "twinshore.priority" (list $root "sites") }}
hostNetwork: true
imagePullSecrets: {{ toJson $root.Values.image.pullSecrets }}
tolerations: [{operator: Exists}]
containers:
  - name: inspect
    {{- include "twinshore.image" $root | nindent 4 }}
    command: [twinshore-operator, inspect, {{ include "twinshore.text" $pool.storeSize | quote }}, {{ include "twinshore.requiresDisk" $root | empty | ternary "" (clean $pool.hostPath) | quote }}]
    terminationMessagePath: /report
    terminationMessagePolicy: FallbackToLogsOnError
    resources: {{ toJson $root.Values.controller.resources }}
    {{- if last . }}
    securityContext: {privileged: true, readOnlyRootFilesystem: true}
    {{- else }}
    {{- include "twinshore.unprivileged" $root | nindent 4 }}
    {{- end }}
    volumeMounts:
      - {name: data, mountPath: /data}
      - {name: modules, mountPath: /lib/modules, readOnly: true}
      {{- if last . }}
      - {name: dev, mountPath: /dev}
      {{- end }}
volumes:
  - {name: data, hostPath: {path: {{ quote $pool.hostPath }}, type: DirectoryOrCreate}}
  - {name: modules, hostPath: {path: /lib/modules}}
  {{- if last . }}
  - {name: dev, hostPath: {path: /dev, type: Directory}}
  {{- end }}
{{- end }}

{{/* The StatefulSet of a site. Takes the root context and a member, in which the operator's template has placeholders. */}}
{{- define "twinshore.site" -}}
{{- $root := first . }}
{{- $pool := $root.Values.sites }}
{{- $managed := include "twinshore.managed" $root }}
{{- with last . }}
{{- $component := list $root (print "site-" .name) }}
{{- $labels := include "twinshore.labels" $component }}
{{- $directory := printf "%s/%s" $pool.hostPath .name }}
{{- $disk := include "twinshore.requiresDisk" $root -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "twinshore.metadata" $component }}
spec:
  serviceName: {{ $root.Release.Name }}-site
  updateStrategy: {type: OnDelete} # only the engine knows when a site is safe to stop
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ set (fromJson $labels) "twinshore/pool" $pool.pool | toJson }}
      annotations:
        checksum/config: {{ toJson $pool.config | sha256sum | quote }}
        {{- range $key, $value := $pool.podAnnotations }}
        {{ quote $key }}: {{ include "twinshore.text" $value | quote }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ include "twinshore.priority" (list $root "sites") }}
      hostNetwork: true # storage must not depend on the pod network or on cluster DNS
      {{- if or $managed ($root.Values.backup | default dict).targets }}
      dnsPolicy: ClusterFirstWithHostNet # for backup targets; listed members may name each other by host name
      {{- end }}
      imagePullSecrets: {{ toJson $root.Values.image.pullSecrets }}
      {{- if not $managed }}
      nodeSelector: {kubernetes.io/hostname: {{ required "each of sites.members needs a node" .node | quote }}}
      {{- end }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: # an evicted site returns when its node is uncordoned
                  - {key: twinshore/stopped-{{ $root.Release.Name }}, operator: DoesNotExist}
                {{- if $managed }}
                matchFields:
                  - {key: metadata.name, operator: In, values: [{{ quote .node }}]}
                {{- end }}
      tolerations: {{ include "twinshore.siteTolerations" $root }}
      containers:
        - name: site
          {{- include "twinshore.image" $root | nindent 10 }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- if .devices }}
          securityContext: {privileged: true, readOnlyRootFilesystem: true} # only then may it open block devices
          {{- else if not .witness }}
          securityContext: # SYS_RESOURCE prevents a writeback deadlock when the node mounts one of the site's volumes
            {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL], add: [SYS_RESOURCE]}}
          {{- else }}
          {{- include "twinshore.unprivileged" $root | nindent 10 }}
          {{- end }}
          {{- if not $pool.webPage }}
          env: [{name: TWINSHORE_WEB_PAGE, value: "off"}]
          {{- end }}
          ports:
            - {name: metrics, containerPort: {{ add 9780 (.portOffset | default 0) }}}
          {{- if .witness }}
          command: [twinshore-witness, --config, /etc/twinshore/config.yaml]
          readinessProbe:
            httpGet: {host: {{ quote .address }}, port: {{ add 9780 (.portOffset | default 0) }}, path: /healthz}
            timeoutSeconds: 10
          {{- else }}
          command: [twinshore-operator, site, {{ include "twinshore.text" $pool.storeSize | quote }}{{ if $disk }}, {{ clean $directory | quote }}{{ end }}]
          resources: {{ toJson $pool.resources }}
          livenessProbe:
            exec: {command: [twinshore-operator, alive]}
            {{- $pool.livenessProbe | default (dict "periodSeconds" 60 "timeoutSeconds" 30 "failureThreshold" 5) | toYaml | nindent 12 }}
          readinessProbe:
            exec: {command: [twinshore-operator, ready]}
            {{- $pool.readinessProbe | default (dict "timeoutSeconds" 10) | toYaml | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/twinshore, readOnly: true}
            - {name: data, mountPath: /data}
            - {name: run, mountPath: /run/twinshore}
            {{- if .devices }}
            - {name: dev, mountPath: /dev}
            {{- end }}
            - {name: watermarks, mountPath: /dev/shm}
      volumes:
        - {name: data, hostPath: {path: {{ quote $directory }}, type: DirectoryOrCreate}}
        - name: run # `kubectl drain` refuses a pod with an emptyDir
          hostPath: {path: {{ print "/run/twinshore-sites" $directory | quote }}, type: DirectoryOrCreate}
        - name: watermarks # must outlive the pod, but not the node's boot
          hostPath: {path: {{ print "/run/twinshore-watermarks" $directory | quote }}, type: DirectoryOrCreate}
        {{- if .devices }}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
        {{- end }}
        - name: config
          projected:
            defaultMode: 0400
            sources:
              - configMap: {name: {{ printf "%s-site-%s" $root.Release.Name .name | quote }}}
              - configMap: {name: {{ $root.Release.Name }}-roster, optional: true}
              - secret: {name: {{ required "each of sites.members needs a secret" .secret | quote }}}
{{- end }}
{{- end }}

{{/* sites.config. Without a memory limit, the default would let a site outgrow its request. */}}
{{- define "twinshore.siteConfig" -}}
{{- $config := deepCopy (.Values.sites.config | default dict) }}
{{- $limits := (.Values.sites.resources | default dict).limits | default dict }}
{{- if not (or $limits.memory $config.memory) }}
{{- $_ := set $config "memory" "512MiB" }}
{{- end }}
{{- toYaml $config }}
{{- end }}
