{{- /* The nodes' secret, unless marmot.existingSecret names one.

With access to the cluster, the chart creates a random secret and keeps it. Without
access, a random value would differ in each rendering. Kubernetes then generates the
secret instead, as the token of an account that has no permissions.

The first Secret is then rendered empty, because an earlier rendering may have filled
it. It must not be pruned, it cannot be overwritten, and its content takes precedence. */}}
{{- include "marmot.identify" . }}
{{- if not .Values.marmot.existingSecret }}
{{- $name := include "marmot.name" . }}
{{- $secret := include "marmot.secret" . }}
{{- /* The pods still need the Secret after existingSecret is set to its name. */}}
{{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false" -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "marmot.metadata" (list . $name (dict "annotations" $keep)) | nindent 2 }}
immutable: true
{{- if $secret }}
data:
  secret: {{ $secret }}
{{- else }}
{{- $token := print $name "-token" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "marmot.metadata" (list . $token dict) | nindent 2 }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  {{- include "marmot.metadata" (list . $token (dict "annotations" (dict "kubernetes.io/service-account.name" $token))) | nindent 2 }}
{{- end }}
{{- end }}
