{{- $name := include "tenure.name" . }}
{{- $members := list }}
{{- range $n := until (int .Values.replicas) }}
{{- $members = append $members (printf "http://%s-%d.%s-peer:2380" $name $n $name) }}
{{- end }}
# The settings that must not restart the members when they change, as they would in the pod template.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
data:
  {{- if eq (len $members) 1 }}
  # List the only member explicitly, so that a second pod cannot bootstrap a separate cluster.
  TENURE_INITIAL_CLUSTER: {{ $name }}-0={{ first $members }}
  {{- else }}
  # This many members bootstrap the cluster together. Members that start later join it.
  TENURE_BOOTSTRAP_EXPECT: {{ len $members | quote }}
  TENURE_JOIN: {{ join "," $members }}
  {{- end }}
  {{- $running := include "tenure.runningTemplate" . }}
  {{- $wasClosed := regexMatch "/etc/tenure/root-user/password|TENURE_TLS_CLIENT_CA" $running }}
  {{- if and (.Values.auth).rootPasswordSecretName $running (not $wasClosed) }}
  # A release that was open serves its clients until the Job turns authentication on. The next upgrade drops this.
  TENURE_ALLOW_OPEN_ACCESS: "true"
  {{- end }}
