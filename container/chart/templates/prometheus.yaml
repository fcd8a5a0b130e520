{{- if .Values.prometheus.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "marmot.name" . }}
  labels: {{ toJson .Values.prometheus.labels }}
spec:
  selector: {matchLabels: {{ include "marmot.labels" . }}}
  endpoints: [{port: monitor}]
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "marmot.name" . }}
  labels: {{ toJson .Values.prometheus.labels }}
spec: {{- .Files.Get "prometheus-alerts.yaml" | nindent 2 }}
{{- end }}
