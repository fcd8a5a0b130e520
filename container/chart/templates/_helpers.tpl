{{/* `helm upgrade --reuse-values` omits the defaults that are newer than the release,
so the templates treat every value since version 1.0.0 as optional. */}}

{{- define "marmot.name" -}}
{{ .Name }}-marmot
{{- end }}

{{- define "marmot.serviceName" -}}
{{ .Values.marmot.serviceName | default (include "marmot.name" .) }}
{{- end }}

{{- define "marmot.serviceAccountName" -}}
{{ .Values.serviceAccountName | default (include "marmot.name" .) }}
{{- end }}

{{/* Prints the chart's secret in Base64, or nothing if a token is used; see secret.yaml. */}}
{{- define "marmot.secret" }}
{{- with lookup "v1" "Secret" .Release.Namespace (include "marmot.name" .) }}
  {{- dig "data" "secret" "" . }}
{{- else }}
  {{- if not .IsOffline }}{{ randAlphaNum 64 | b64enc }}{{ end }}
{{- end }}
{{- end }}

{{/* Every pod of a singleton forwards port 8611 to the active instance. */}}
{{- define "marmot.servedPort" -}}
{{ if .Values.singleton }}8611{{ else }}{{ .Values.port }}{{ end }}
{{- end }}

{{/* Prints a scalar as text. Helm would print a large integer with an exponent. */}}
{{- define "marmot.string" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* Prints the entries of a map that are not empty. */}}
{{- define "marmot.optional" }}
{{- range $key, $value := . }}
{{- if $value }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Merges a list of maps into one, as JSON. Later ones win, and null removes a key. */}}
{{- define "marmot.merge" }}
{{- $all := dict }}
{{- range compact . }}
  {{- $all = mergeOverwrite $all (deepCopy .) }}
  {{- range $key, $value := . }}
    {{- if kindIs "invalid" $value }}{{ $_ := unset $all $key }}{{ end }}
  {{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* Takes a key and lists of maps, and joins the lists as JSON. An item replaces
an earlier one that has the same value of that key. */}}
{{- define "marmot.join" }}
{{- $key := first . }}
{{- $all := list }}
{{- range compact (rest .) }}
  {{- range $item := . }}
    {{- range $all }}
      {{- if eq (get . $key) (get $item $key) }}{{ $all = without $all . }}{{ end }}
    {{- end }}
    {{- $all = append $all $item }}
  {{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* Prints variables as a container's list in JSON. They may be given as a map. */}}
{{- define "marmot.env" }}
{{- $list := list }}
{{- range $name, $value := . }}
  {{- if kindIs "map" $value }}
    {{- $item := merge dict $value (dict "name" $name) }}
    {{- if not (kindIs "invalid" $item.value) }}{{ $_ := set $item "value" (include "marmot.string" $item.value) }}{{ end }}
    {{- $list = append $list $item }}
  {{- else }}
    {{- $list = append $list (dict "name" $name "value" (include "marmot.string" $value)) }}
  {{- end }}
{{- end }}
{{- toJson $list }}
{{- end }}

{{/* A JSON map from the mount paths in the application to directories of the volume. */}}
{{- define "marmot.directories" }}
{{- $dataDir := clean .Values.dataDir }}
{{- $directories := dict $dataDir "databases" }}
{{- range .Values.files }}
{{- if not (hasPrefix (print $dataDir "/") (print . "/")) }}
{{- $_ := set $directories (clean .) (print "files/" (base .)) }}
{{- end }}
{{- end }}
{{- toJson $directories }}
{{- end }}

{{/* Prints a text if the node's container needs this directory for itself. */}}
{{- define "marmot.isReserved" }}
{{- regexFind "^/(bin|etc|opt|run|tmp|var|var/lib|var/lib/marmot(/raft)?|(etc/|opt/|run/)?marmot(/.*)?)$" (clean .) }}
{{- end }}

{{- define "marmot.podSecurityContext" }}
{{- $id := int64 .Values.user }}
{{- $default := dict "runAsNonRoot" true "runAsUser" $id "runAsGroup" $id "fsGroup" $id
      "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- include "marmot.merge" (list $default .Values.podSecurityContext) | fromJson | toYaml }}
{{- end }}

{{/* Prints "restricted" with a list of changes, as JSON. */}}
{{- define "marmot.securityContext" }}
{{- $default := dict "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
{{- $context := include "marmot.merge" (prepend . $default) | fromJson }}
{{- if and (eq (toJson $context.runAsUser) "0") (not (hasKey $context "runAsNonRoot")) }}
  {{- $_ := set $context "runAsNonRoot" false }}
{{- end }}
{{- toJson $context }}
{{- end }}

{{/* The fields that all containers with Marmot's image share. */}}
{{- define "marmot.image" -}}
image: {{ .Values.marmot.image }}
{{- with .Values.marmot.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  {{- include "marmot.securityContext" (list (dict "readOnlyRootFilesystem" true) .Values.marmot.securityContext) | fromJson | toYaml | nindent 2 }}
{{- end }}

{{/* The same for a container beside the node. */}}
{{- define "marmot.helper" -}}
{{ include "marmot.image" . }}
resources:
  requests: {cpu: 5m, memory: 16Mi}
  limits: {cpu: 500m, memory: 64Mi}
{{- end }}

{{/* Takes the context and the name of a script in the chart, which then does not
depend on the version of Marmot's image. Prints the command that runs it. */}}
{{- define "marmot.script" -}}
command:
- sh
- -c
- |
  {{- (first .).Files.Get (last .) | trim | nindent 2 }}
{{- end }}

{{/* The pod's rules for placement: the user's, and at most one pod on a worker. */}}
{{- define "marmot.placement" }}
{{- $selector := dict "labelSelector" (dict "matchLabels" .Selector) }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- with .Values.topologyKey }}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $rules := append (dig "podAntiAffinity" $key list $affinity) (merge (dict "topologyKey" .) $selector) }}
  {{- $affinity = mergeOverwrite $affinity (dict "podAntiAffinity" (dict $key $rules)) }}
{{- end }}
{{- $spread := list }}
{{- range .Values.topologySpreadConstraints }}
  {{- $spread = append $spread (hasKey . "labelSelector" | ternary . (merge dict . $selector)) }}
{{- end }}
{{- include "marmot.optional" (dict "affinity" $affinity "topologySpreadConstraints" $spread) }}
{{- end }}

{{/* Each database has its own role, so old and new pods would both run the application. */}}
{{- define "marmot.checkSingleton" }}
{{- $spec := (lookup "apps/v1" "StatefulSet" .Release.Namespace .Name).spec | default dict }}
{{- if and .Values.replicas $spec.replicas }}
{{- range (first $spec.template.spec.containers).command }}
{{- if and (hasPrefix "-singleton=" .) (not (hasSuffix (print "/" $.Values.singleton) .)) }}
{{- fail (printf "singleton: the pods run with %s, and a change would start a second instance. Restore the value, or first upgrade with --set replicas=0" .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The checks for which the schema could give no advice. */}}
{{- define "marmot.check" }}
{{- if not (and .image .command .port) }}
{{- fail "set image, command and port to those of your application" }}
{{- else if not .marmot.image }}
{{- fail "set marmot.image: run make image, and push the image to your registry" }}
{{- else if not (has (int .replicas) (list 0 3 4 5 6 7 8 9)) }}
{{- fail "replicas: set 3 to 9, or 0 to stop all pods. Fewer than 3 pods tolerate no failure; see \"One container\" in CONTAINERS.md" }}
{{- else if eq (int64 .user) 0 }}
{{- fail "user: the node cannot run as root. If the image needs root, set startAsRoot to true, and user to the id that its entrypoint changes to" }}
{{- else if has (int .port) (list 6010 6011 8610 8611) }}
{{- fail "port: Marmot uses 6010, 6011, 8610 and 8611 in each pod. Let the application listen on another port" }}
{{- else if include "marmot.isReserved" .dataDir }}
{{- fail "dataDir: Marmot uses this directory itself. Choose another one, such as /data" }}
{{- else if isAbs .singleton }}
{{- fail "singleton: give the database's path relative to dataDir, such as data.db" }}
{{- else if and .files (not .singleton) }}
{{- fail "files: only the files of a singleton can be mirrored. Set singleton, or use shared storage" }}
{{- else if and .filesExclude (not .files) }}
{{- fail "filesExclude: set files as well" }}
{{- else if and .serviceAccountName .serviceAccountAnnotations }}
{{- fail "serviceAccountAnnotations: the chart does not change the account of serviceAccountName. Annotate that account yourself" }}
{{- else if and (.ingress).enabled (not .ingress.hosts) }}
{{- fail "ingress.hosts: name at least one host, such as shop.example.com" }}
{{- end }}
{{- end }}
