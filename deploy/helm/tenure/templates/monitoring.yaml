{{- $name := include "tenure.name" . }}
{{- $monitor := (.Values.metrics).serviceMonitor | default dict }}
{{- $rule := (.Values.metrics).prometheusRule | default dict }}
{{- if $monitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    {{- with $monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
      relabelings:
        # The alert rules need a job for each cluster, with "tenure" in its name.
        - { action: replace, targetLabel: job, replacement: tenure/{{ .Release.Namespace }}/{{ $name }} }
        # A pod's address changes whenever the pod is replaced, but its name stays.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if $rule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    {{- with $rule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- /* alerts.yaml is a copy of deploy/prometheus/alerts.yaml. */}}
  groups:
    {{- $groups := (.Files.Get "alerts.yaml" | fromYaml).groups }}
    {{- required "the chart's alerts.yaml has no rules: replace it with deploy/prometheus/alerts.yaml" $groups | toYaml | nindent 4 }}
{{- end }}
