{{/* The name is cut to 48 characters, to leave room for the suffixes that Kubernetes appends for pods. */}}
{{- define "tenure.name" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) }}
{{- $name | trunc 48 | trimSuffix "-" }}
{{- end }}

{{- define "tenure.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "tenure.labels" -}}
{{ include "tenure.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "tenure.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "tenure.name" .) "") }}
{{- end }}

{{/* The pods of the Jobs have another name, so that the Services and the StatefulSet do not select them. */}}
{{- define "tenure.jobSelector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}-job
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "tenure.dnsSelector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}-dns
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "tenure.image" -}}
{{ .Values.image.repository }}{{ with .Values.image.tag }}:{{ . }}{{ end }}
{{- end }}

{{/*
`helm upgrade --reuse-values` ignores this chart's defaults, so values that an older chart did not have may be missing.
That is why the templates write (.Values.section).key, and why the next two treat a missing value as true.
*/}}
{{- define "tenure.hasAutopilot" -}}
{{ if ne (toString (.Values.autopilot).enabled) "false" }}true{{ end }}
{{- end }}

{{/* The name of the Secret with the cluster secret. It is empty if the members have none. */}}
{{- define "tenure.clusterSecret" -}}
{{- if .Values.clusterSecretName }}
{{- .Values.clusterSecretName }}
{{- else if ne (toString .Values.generateClusterSecret) "false" }}
{{- include "tenure.name" . }}-cluster-secret
{{- end }}
{{- end }}

{{/*
The name of the Secret with root's password. It is empty if the release is open or relies on client certificates alone.
A release that requires certificates later keeps its generated password, because authentication stays on.
*/}}
{{- define "tenure.rootPasswordSecret" -}}
{{- $generated := printf "%s-root-password" (include "tenure.name" .) }}
{{- if (.Values.auth).rootPasswordSecretName }}
{{- .Values.auth.rootPasswordSecretName }}
{{- else if (.Values.auth).allowOpenAccess }}
{{- else if or (not (include "tenure.requiresCertificates" .)) (lookup "v1" "Secret" .Release.Namespace $generated) }}
{{- $generated }}
{{- end }}
{{- end }}

{{- define "tenure.requiresCertificates" -}}
{{ if and .Values.tls.secretName .Values.tls.clientCertificates }}true{{ end }}
{{- end }}

{{/* The members' pod template before this upgrade, as JSON. It is empty in a new release, and without the API. */}}
{{- define "tenure.runningTemplate" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "tenure.name" .) }}
{{- toJson .spec.template }}
{{- end }}
{{- end }}
