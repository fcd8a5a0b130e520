{{/* The containers that run the user's programs. Each template prints JSON. */}}

{{/* The fields that the application passes on to other containers with its image. */}}
{{- define "marmot.inherited" }}
{{- $fields := pick .Values "image" "imagePullPolicy" "workingDir" "envFrom" "volumeMounts" }}
{{- $root := dict }}
{{- if .Values.startAsRoot }}
  {{- /* These are within the Pod Security Standard "baseline". */}}
  {{- $needed := list "CHOWN" "DAC_OVERRIDE" "FOWNER" "FSETID" "KILL" "NET_BIND_SERVICE" "SETGID" "SETPCAP" "SETUID" }}
  {{- $root = dict "runAsUser" 0 "capabilities" (dict "add" $needed) }}
{{- end }}
{{- $_ := set $fields "securityContext" (include "marmot.merge" (list $root .Values.securityContext) | fromJson) }}
{{- $_ := set $fields "env" (include "marmot.env" .Values.env | fromJsonArray) }}
{{- include "marmot.optional" $fields | fromYaml | toJson }}
{{- end }}

{{/* Takes the context, a container and flags for marmot-run. Prints that container
with the databases mounted, and with its command under marmot-run. */}}
{{- define "marmot.withDatabases" }}
{{- $root := index . 0 }}
{{- $container := index . 1 }}
{{- $command := concat (list "/marmot/bin/marmot-run") (index . 2) (list "--") }}
{{- range concat $container.command ($container.args | default list) }}
  {{- $command = append $command (include "marmot.string" .) }}
{{- end }}
{{- $mounts := list }}
{{- range $path, $directory := include "marmot.directories" $root | fromJson }}
  {{- if eq $path "/var/lib/marmot/databases" }}
    {{- $mounts = append $mounts (dict "name" "data" "mountPath" "/var/lib/marmot") }}
  {{- else }}
    {{- $mounts = append $mounts (dict "name" "data" "mountPath" $path "subPath" $directory) }}
  {{- end }}
  {{- range $container.volumeMounts }}
    {{- if eq (clean .mountPath) $path }}
      {{- fail (printf "volumeMounts: each pod has its own volume at %s. To move the data of a claim there, set storage.existingClaim" $path) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $mounts = append $mounts (dict "name" "sockets" "mountPath" "/run/marmot") }}
{{- $mounts = append $mounts (dict "name" "launcher" "mountPath" "/marmot" "readOnly" true) }}
{{- $env := include "marmot.env" (dict "MARMOT_REQUIRE" "1") | fromJsonArray }}
{{- $_ := set $container "command" $command }}
{{- $_ := set $container "env" (include "marmot.join" (list "name" $env $container.env) | fromJsonArray) }}
{{- $_ := set $container "volumeMounts" (concat $mounts ($container.volumeMounts | default list)) }}
{{- omit $container "args" | toJson }}
{{- end }}

{{/* The application's probes, as the values give them. A probe without a port, or with
the name "http" that other charts use, gets the application's port. */}}
{{- define "marmot.givenProbes" }}
{{- $probes := pick .Values "livenessProbe" "readinessProbe" "startupProbe" | deepCopy }}
{{- if and .Values.readinessPath (not $probes.readinessProbe) }}
  {{- $_ := set $probes "readinessProbe" (dict "httpGet" (dict "path" .Values.readinessPath)) }}
{{- end }}
{{- range $name, $probe := $probes }}
  {{- if not $probe }}{{ $_ := unset $probes $name }}{{ end }}
  {{- range pick ($probe | default dict) "httpGet" "tcpSocket" }}
    {{- if has (.port | default "app") (list "app" "http") }}
      {{- $_ := set . "port" "app" }}
    {{- else if kindIs "string" .port }}
      {{- fail (printf "%s: the application has no port named %s. Give a number, or omit the port" $name .port) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toJson $probes }}
{{- end }}

{{/* The probes of the application's container. A standby runs no application to
ask, so marmot-run checks a singleton instead; see marmot.singletonFlags. */}}
{{- define "marmot.probes" }}
{{- $probes := .Values.singleton | empty | ternary (include "marmot.givenProbes" .) "{}" | fromJson }}
{{- $handler := dict "tcpSocket" (dict "port" "app") }}
{{- with $probes.livenessProbe }}
  {{- $handler = pick . "exec" "grpc" "httpGet" "tcpSocket" }}
  {{- /* A hung program ignores SIGTERM, and the pod's grace period is long. */}}
  {{- $_ := merge . (dict "periodSeconds" 5 "timeoutSeconds" 5 "failureThreshold" 6 "terminationGracePeriodSeconds" 10) }}
  {{- $timing := dict "periodSeconds" 2 "timeoutSeconds" 5 "failureThreshold" (div $.Values.startSeconds 2) }}
  {{- $_ := set $probes "startupProbe" ($probes.startupProbe | default (merge $timing $handler)) }}
{{- end }}
{{- $timing := dict "periodSeconds" 2 "timeoutSeconds" 2 }}
{{- $_ := set $probes "readinessProbe" (merge dict ($probes.readinessProbe | default $handler) $timing) }}
{{- if contains "\"-check=" (include "marmot.singletonFlags" .) }}
  {{- /* The node has this metric only while marmot-run itself reports to it. */}}
  {{- $reports := "wget -Y off -qO- http://127.0.0.1:6011/metrics | grep -q ^marmot_application_state" }}
  {{- $_ := set $probes "livenessProbe" (dict "exec" (dict "command" (list "/marmot/bin/busybox" "sh" "-c" $reports))
        "periodSeconds" 5 "timeoutSeconds" 5 "failureThreshold" 5 "terminationGracePeriodSeconds" 7) }}
{{- end }}
{{- toJson $probes }}
{{- end }}

{{/* Takes the context and a probe. Prints the value of -check, as text. */}}
{{- define "marmot.checkTarget" }}
{{- $probe := last . }}
{{- $handler := $probe.httpGet | default $probe.tcpSocket | default dict }}
{{- $port := eq (toString $handler.port) "app" | ternary (first .).Values.port $handler.port | int }}
{{- if or (not $port) $handler.host (eq (toString $handler.scheme) "HTTPS") }}
  {{- fail "the probe of a singleton must be httpGet without HTTPS, or tcpSocket. Give it no host, and a number as its port or none" }}
{{- end }}
{{- $host := "localhost" }}
{{- range $handler.httpHeaders }}
  {{- if ne (lower .name) "host" }}
    {{- fail (printf "the probe of a singleton can send only the header Host. Remove %s" .name) }}
  {{- end }}
  {{- $host = splitList ":" .value | first }}
{{- end }}
{{- if $probe.httpGet }}http://{{ $host }}:{{ $port }}/{{ $handler.path | default "" | trimPrefix "/" }}{{ else }}{{ $port }}{{ end }}
{{- end }}

{{- define "marmot.singletonFlags" }}
{{- $flags := list }}
{{- with .Values.singleton }}
  {{- $flags = list (printf "-singleton=%s/%s" (clean $.Values.dataDir) .) (printf "-forward=8611:%d" (int $.Values.port)) }}
  {{- $probes := include "marmot.givenProbes" $ | fromJson }}
  {{- with $probes.livenessProbe | default $probes.readinessProbe }}
    {{- $flags = append $flags (print "-check=" (include "marmot.checkTarget" (list $ .))) }}
  {{- end }}
{{- end }}
{{- range .Values.files }}{{ $flags = append $flags (print "-files=" (clean .)) }}{{ end }}
{{- range .Values.filesExclude }}{{ $flags = append $flags (print "-files-exclude=" .) }}{{ end }}
{{- if and .Values.files .Values.filesWait }}{{ $flags = append $flags (print "-files-wait=" .Values.filesWait) }}{{ end }}
{{- toJson $flags }}
{{- end }}

{{/* While the application is stopped, its container only waits, so that kubectl exec
can run its tools. It then has no port, and the Service has no endpoint. */}}
{{- define "marmot.application" }}
{{- $container := include "marmot.inherited" . | fromJson }}
{{- $own := list "launcher" "marmot" "scaler" "one-instance" "existing-claim" "retire" }}
{{- $_ := set $container "name" (has .Name $own | ternary "app" .Name) }}
{{- $_ := set $container "securityContext" (include "marmot.securityContext" (list $container.securityContext) | fromJson) }}
{{- with .Values.resources }}{{ $_ := set $container "resources" . }}{{ end }}
{{- if .Values.stopped }}
  {{- $_ := set $container "command" (list "/marmot/bin/busybox" "sleep" "inf") }}
  {{- include "marmot.withDatabases" (list . $container list) }}
{{- else }}
  {{- /* Requests arrive until the proxies notice that the pod is being deleted. */}}
  {{- $lifecycle := deepCopy (.Values.lifecycle | default dict) }}
  {{- $_ := set $lifecycle "preStop" ($lifecycle.preStop | default (dict "sleep" (dict "seconds" 5))) }}
  {{- $port := dict "name" "app" "containerPort" (include "marmot.servedPort" . | int) }}
  {{- $container = merge $container (pick .Values "command" "args") (include "marmot.probes" . | fromJson)
        (dict "lifecycle" $lifecycle "ports" (list $port)) }}
  {{- include "marmot.withDatabases" (list . $container (include "marmot.singletonFlags" . | fromJsonArray)) }}
{{- end }}
{{- end }}

{{/* Takes the context and an item of initContainers or extraContainers. */}}
{{- define "marmot.extraContainer" }}
{{- $root := first . }}
{{- $given := last . }}
{{- $isOwnImage := eq ($given.image | default $root.Values.image) $root.Values.image }}
{{- $hasDatabases := dig "databases" (or $isOwnImage (hasKey $given "command")) $given }}
{{- if and $hasDatabases (not $given.command) }}
  {{- fail (printf "container %s: set its whole command, so that Marmot can replicate its writes, or set databases to false" $given.name) }}
{{- else if and $given.singleton (not $hasDatabases) }}
  {{- fail (printf "container %s: singleton needs a command, and access to the databases" $given.name) }}
{{- end }}
{{- $base := $isOwnImage | ternary (include "marmot.inherited" $root) "{}" | fromJson }}
{{- $env := include "marmot.env" $given.env | fromJsonArray }}
{{- $joined := dict
      "env" (include "marmot.join" (list "name" $base.env $env) | fromJsonArray)
      "envFrom" (concat ($base.envFrom | default list) ($given.envFrom | default list))
      "volumeMounts" (include "marmot.join" (list "mountPath" $base.volumeMounts $given.volumeMounts) | fromJsonArray)
      "securityContext" (include "marmot.securityContext" (list $base.securityContext $given.securityContext) | fromJson) }}
{{- $container := omit $given "databases" "singleton" "env" "envFrom" "volumeMounts" "securityContext" }}
{{- $container = merge $container (include "marmot.optional" $joined | fromYaml) (pick $base "image" "imagePullPolicy" "workingDir") }}
{{- if $hasDatabases }}
  {{- $role := printf "-singleton=%s/%s.role" (clean $root.Values.dataDir) $given.name }}
  {{- include "marmot.withDatabases" (list $root $container ($given.singleton | empty | ternary list (list $role))) }}
{{- else }}
  {{- toJson $container }}
{{- end }}
{{- end }}

{{/* Prints a container in JSON as an item of a list in YAML, with its name first. */}}
{{- define "marmot.item" -}}
{{- $container := fromJson . -}}
- name: {{ quote $container.name }}
  {{- omit $container "name" | toYaml | nindent 2 }}
{{- end }}
