{{- $secret := include "tenure.clusterSecret" . }}
{{- if and $secret (not .Values.clusterSecretName) }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $secret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
  annotations:
    # Like the volumes, the secret outlasts `helm uninstall`.
    helm.sh/resource-policy: keep
type: Opaque
data:
  secret: {{ dig "data" "secret" "" $existing | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
