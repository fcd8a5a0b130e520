apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "marmot.labels" . }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ include "marmot.labels" . }}
  ports:
  - name: app
    port: {{ .Values.service.port }}
    targetPort: {{ include "marmot.targetPort" . }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "marmot.serviceName" . }}
  labels: {{ include "marmot.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other to become ready.
  selector: {{ include "marmot.labels" . }}
  ports:
  - {name: marmot, port: 8610}
  - {name: monitor, port: 6011}
