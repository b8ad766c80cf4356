{{- $name := include "tenure.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peer
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members must be able to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "tenure.selector" . | nindent 4 }}
  ports:
    - { name: peer, port: 2380, targetPort: peer }
    # Metrics are served here, because the other Service may be a load balancer.
    - { name: metrics, port: 2381, targetPort: metrics }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "tenure.selector" . | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
