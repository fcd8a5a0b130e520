{{- include "marmot.identify" . }}
{{- with .Values.storage.existingClaim }}
{{- /* All pods of a StatefulSet have the same volumes, but a claim may be limited to
one worker. This pod therefore reads it. The Services must not select the pod. */}}
{{- $labels := dict "app.kubernetes.io/name" (print $.Chart.Name "-export") "app.kubernetes.io/instance" $.Release.Name }}
{{- $container := include "marmot.helper" $ | fromYaml }}
{{- $asApplication := (include "marmot.inherited" $ | fromJson).securityContext }}
{{- $_ := set $container "securityContext" (include "marmot.securityContext" (list $container.securityContext $asApplication) | fromJson) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "marmot.metadata" (list $ (print $.Name "-export") dict) | nindent 2 }}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {{ toJson $labels }}}
  template:
    metadata:
      labels: {{ merge dict $labels (omit ($.Values.commonLabels | default dict) "app") | toJson }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      securityContext:
        {{- include "marmot.podSecurityContext" $ | nindent 8 }}
      {{- with include "marmot.optional" (pick $.Values "imagePullSecrets" "tolerations") }}
      {{- trim . | nindent 6 }}
      {{- end }}
      containers:
      - name: export
        {{- toYaml $container | nindent 8 }}
        command: [sleep, inf]
        workingDir: /claim
        volumeMounts: [{name: claim, mountPath: /claim, readOnly: true}]
      volumes:
      - name: claim
        persistentVolumeClaim: {claimName: {{ . }}, readOnly: true}
{{- end }}
