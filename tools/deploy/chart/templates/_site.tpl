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

{{/* The StatefulSet of a site. Takes the root context and a member, in which the operator's template has placeholders. */}}
{{- define "twinshore.site" -}}
{{- $root := first . }}
{{- $pool := $root.Values.sites }}
{{- $managed := include "twinshore.managed" $root }}
{{- with last . }}
{{- $component := list $root (print "site-" .name) }}
{{- $labels := include "twinshore.labels" $component }}
{{- $directory := printf "%s/%s" $pool.hostPath .name }}
{{- $disk := kindIs "bool" $pool.requireDisk | ternary $pool.requireDisk (and $managed (ne $pool.hostPath "/var/lib/twinshore")) -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "twinshore.metadata" $component }}
spec:
  serviceName: {{ $root.Release.Name }}-site
  updateStrategy: {type: OnDelete} # restart one member at a time, when all groups are in sync
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ set (fromJson $labels) "twinshore/pool" $pool.pool | toJson }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ include "twinshore.priority" (list $root "sites") }}
      hostNetwork: true # storage must not depend on the pod network or on cluster DNS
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
      tolerations: {{ toJson $root.Values.node.tolerations }}
      containers:
        - name: site
          {{- include "twinshore.image" $root | nindent 10 }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- if .devices }}
          securityContext: {privileged: true, readOnlyRootFilesystem: true} # only then may it open block devices
          {{- else }}
          {{- include "twinshore.unprivileged" $root | nindent 10 }}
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
