{{- include "marmot.identify" . }}
{{- if .Values.prometheus.enabled }}
{{- /* Prometheus may select these objects by any label, including those of the chart. */}}
{{- $metadata := include "marmot.metadata" (list . (include "marmot.name" .) dict) | fromYaml }}
{{- $metadata = mergeOverwrite $metadata (pick .Values.prometheus "labels") | toYaml -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- nindent 2 $metadata }}
spec:
  selector: {matchLabels: {{ toJson .Selector }}}
  endpoints: [{port: monitor}]
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- nindent 2 $metadata }}
spec: {{- .Files.Get "prometheus-alerts.yaml" | nindent 2 }}
{{- end }}
