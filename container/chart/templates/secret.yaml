{{- include "marmot.identify" . }}
{{- if not .Values.marmot.existingSecret }}
{{- $name := include "marmot.name" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
{{- /* The pods still need the Secret after existingSecret is set to its name. */}}
{{- $keep := dict "helm.sh/resource-policy" "keep" -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "marmot.metadata" (list . $name (dict "annotations" $keep)) | nindent 2 }}
immutable: true
data:
  secret: {{ dig "data" "secret" (randAlphaNum 64 | b64enc) $existing }}
{{- end }}
