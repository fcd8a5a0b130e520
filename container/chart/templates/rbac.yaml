{{- include "marmot.identify" . }}
{{- $name := include "marmot.name" . }}
{{- if not .Values.serviceAccountName -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "marmot.metadata" (list . $name (dict "annotations" .Values.serviceAccountAnnotations)) | nindent 2 }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "marmot.metadata" (list . $name dict) | nindent 2 }}
rules:  # The scaler reads the replica count.
- apiGroups: [apps]
  resources: [statefulsets/scale]
  resourceNames: [{{ .Name }}]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "marmot.metadata" (list . $name dict) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ include "marmot.serviceAccountName" . }}}]
