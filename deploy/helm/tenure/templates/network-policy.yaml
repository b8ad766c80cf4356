{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "tenure.name" . }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Only members may connect to the peer port.
    - from:
        - podSelector:
            matchLabels:
              {{- include "tenure.selector" . | nindent 14 }}
      ports:
        - { protocol: TCP, port: 2380 }
    - from:
        {{- toYaml .Values.networkPolicy.clients | nindent 8 }}
        {{- if or (include "tenure.hasAutopilot" .) (.Values.auth).rootPasswordSecretName }}
        - podSelector:
            matchLabels:
              {{- include "tenure.jobSelector" . | nindent 14 }}
        {{- end }}
        {{- if (.Values.dns).enabled }}
        - podSelector:
            matchLabels:
              {{- include "tenure.dnsSelector" . | nindent 14 }}
        {{- end }}
      ports:
        - { protocol: TCP, port: 2379 }
    {{- with .Values.networkPolicy.metrics }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - { protocol: TCP, port: 2381 }
    {{- end }}
{{- end }}
