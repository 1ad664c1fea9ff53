{{- $monitor := .Values.serviceMonitor | default dict }}
{{- if $monitor.enabled }}
{{- $labels := include "twinshore.labels" (list . "metrics") }}
{{- range $role := list "controller" "node" (and (include "twinshore.protections" .) "agent") | compact }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $role }}-metrics
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ $labels }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "twinshore.labels" (list $ $role) }}
  ports:
    - {name: metrics, port: {{ include "twinshore.metricsPort" (list $ $role) }}, targetPort: metrics}
{{- end }}
{{- if include "twinshore.runsSites" . }}
---
apiVersion: v1
kind: Service
{{ include "twinshore.metadata" (list . "metrics") }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # an unhealthy site must still be scraped
  selector: {app.kubernetes.io/instance: {{ quote .Release.Name }}, twinshore/pool: {{ quote .Values.sites.pool }}}
  ports:
    - {name: metrics, port: 9780, targetPort: metrics}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (fromJson $labels) ($monitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{ $labels }}
  endpoints:
    - {port: metrics, interval: {{ $monitor.interval | default "30s" }}}
{{- end }}
