{{- include "marmot.identify" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "marmot.metadata" (list . .Name dict) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ toJson .Selector }}}
