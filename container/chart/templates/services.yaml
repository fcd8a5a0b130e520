{{- include "marmot.identify" . }}
{{- $service := .Values.service -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "marmot.metadata" (list . .Name $service) | nindent 2 }}
spec:
  {{- omit $service "annotations" "extraPorts" "labels" "nodePort" "port" | include "marmot.optional" | trim | nindent 2 }}
  selector: {{ toJson .Selector }}
  ports:
  - name: app
    port: {{ $service.port }}
    {{- /* A name keeps the old pods reachable while the port changes. */}}
    targetPort: app
    {{- with $service.nodePort }}
    nodePort: {{ . }}
    {{- end }}
  {{- range $service.extraPorts }}
  - {{ toJson . }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "marmot.metadata" (list . (include "marmot.serviceName" .) dict) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other to become ready.
  selector: {{ toJson .Selector }}
  ports:
  - {name: marmot, port: 8610}
  - {name: monitor, port: 6011}
