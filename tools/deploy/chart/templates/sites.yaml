{{- $pool := .Values.sites }}
{{- $voters := include "twinshore.voters" $pool.members | fromJsonArray }}
{{- range $pool.members }}
{{- $component := list $ (print "site-" .name) }}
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
    {{- if .devices }}
    stores: {{ toJson .devices }}
    site_files: /data/store
    {{- else }}
    store: /data/store
    {{- end }}
    {{- with .zone }}
    zone: {{ quote . }}
    {{- end }}
    admin_listen: {{ include "twinshore.address" (list . 7782) | quote }}
    nbd:
      listen: [{{ include "twinshore.address" (list . 10809) | quote }}, "unix:/run/twinshore/nbd.sock"]
      {{- if $pool.nbdSecret }}
      tls: required
      client_certs: required
      {{- else }}
      allow: ["0.0.0.0/0", "::/0"] # unless the cluster has a list
      {{- end }}
    sites:
      {{- range $pool.members }}
      {{- if not .witness }}
      - name: {{ quote .name }}
        address: {{ include "twinshore.address" (list . 7780) | quote }}
        async: {{ .async | default false }}
      {{- end }}
      {{- end }}
    {{- with include "twinshore.siteConfig" $ | fromYaml }}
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
{{ include "twinshore.site" (list $ .) }}
{{- end }}
{{- if include "twinshore.runsSites" . }}
---
# No site may be evicted until the operator has found it safe to stop, and has labelled its pod for another budget.
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "twinshore.metadata" (list . "sites") }}
spec:
  maxUnavailable: 0
  selector:
    matchLabels: {app.kubernetes.io/instance: {{ quote .Release.Name }}}
    matchExpressions:
      - {key: twinshore/pool, operator: Exists}
      - {key: twinshore/evictable, operator: DoesNotExist}
{{- end }}
