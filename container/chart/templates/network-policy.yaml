{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "marmot.name" . }}
  labels: {{ include "marmot.labels" . }}
spec:
  podSelector: {matchLabels: {{ include "marmot.labels" . }}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: {{ include "marmot.targetPort" . }}}]
  - from: [{podSelector: {matchLabels: {{ include "marmot.labels" . }}}}]
  {{- with .Values.networkPolicy.monitoringFrom }}
  - ports: [{port: 6011}]
    from: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
