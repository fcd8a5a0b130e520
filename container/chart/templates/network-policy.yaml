{{- include "marmot.identify" . }}
{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "marmot.metadata" (list . (include "marmot.name" .) dict) | nindent 2 }}
spec:
  podSelector: {matchLabels: {{ toJson .Selector }}}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: app
    {{- range .Values.service.extraPorts }}
    - {{ dict "port" (.targetPort | default .port) "protocol" (.protocol | default "TCP") | toJson }}
    {{- end }}
  - from: [{podSelector: {matchLabels: {{ toJson .Selector }}}}]
  {{- with .Values.networkPolicy.monitoringFrom }}
  - ports: [{port: 6011}]
    from: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- range .Values.networkPolicy.extraIngress }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
