{{- include "marmot.identify" . }}
{{- $ingress := .Values.ingress | default dict }}
{{- if $ingress.enabled -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "marmot.metadata" (list . .Name $ingress) | nindent 2 }}
spec:
  {{- with include "marmot.optional" (dict "ingressClassName" $ingress.className "tls" $ingress.tls) }}
  {{- trim . | nindent 2 }}
  {{- end }}
  rules:
  {{- range $ingress.hosts }}
  {{- $rule := kindIs "string" . | ternary (dict "host" .) . }}
  - host: {{ quote $rule.host }}
    http:
      paths:
      {{- range $rule.paths | default (list dict) }}
      - path: {{ .path | default "/" | quote }}
        pathType: {{ .pathType | default "Prefix" }}
        backend: {service: {name: {{ $.Name }}, port: {name: app}}}
      {{- end }}
  {{- end }}
{{- end }}
