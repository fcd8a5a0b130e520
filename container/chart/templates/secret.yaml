{{- if not .Values.marmot.existingSecret }}
{{- $name := include "marmot.name" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "marmot.labels" . }}
  annotations: {helm.sh/resource-policy: keep}  # Pods need it after existingSecret is set.
immutable: true  # A rendering without access to the cluster must not replace it.
data:
  secret: {{ dig "data" "secret" (randAlphaNum 64 | b64enc) $existing }}
{{- end }}
