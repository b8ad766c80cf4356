{{- /* Each Secret that the chart generates, by the key that holds its value. */}}
{{- $generated := dict }}
{{- $values := list }}
{{- if and (include "tenure.rootPasswordSecret" .) (not (.Values.auth).rootPasswordSecretName) }}
{{- $_ := set $generated "password" (include "tenure.rootPasswordSecret" .) }}
{{- $values = append $values "auth.rootPasswordSecretName to a Secret with the key `password`" }}
{{- end }}
{{- if and (include "tenure.clusterSecret" .) (not .Values.clusterSecretName) }}
{{- $_ := set $generated "secret" (include "tenure.clusterSecret" .) }}
{{- $values = append $values "clusterSecretName to a Secret with the key `secret`" }}
{{- end }}
{{- /* The API answers even an empty list with an object, so `lookup` returns nothing only if it cannot ask. */}}
{{- if and $generated (not (lookup "apps/v1" "StatefulSet" .Release.Namespace "")) }}
{{- fail (printf "without access to the Kubernetes API, as in Argo CD or `helm template`, the chart would replace its generated Secrets each time it is rendered. Set %s. For a preview, use --dry-run=server" (join ", and " $values)) }}
{{- end }}
{{- range $key, $secret := $generated }}
{{- $existing := lookup "v1" "Secret" $.Release.Namespace $secret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels:
    {{- include "tenure.labels" $ | nindent 4 }}
  annotations:
    # Like the volumes, the Secret outlasts `helm uninstall`.
    helm.sh/resource-policy: keep
type: Opaque
data:
  {{ $key }}: {{ dig "data" $key "" $existing | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
