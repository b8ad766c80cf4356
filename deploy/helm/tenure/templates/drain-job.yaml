{{- /* Before the StatefulSet shrinks, the members that go hand over their votes and replicas. */}}
{{- if include "tenure.hasAutopilot" . }}
{{- $name := include "tenure.name" . }}
{{- $running := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $previous := int (max $running ((.Values.autopilot).previousReplicas | default 0)) }}
{{- if gt $previous (int .Values.replicas) }}
{{- $args := list "member" "drain" }}
{{- range $n := untilStep (int .Values.replicas) $previous 1 }}
{{- $args = append $args (printf "%s-%d" $name $n) }}
{{- end }}
{{- /* --force allows fewer than three members to remain. --ignore-missing makes the Job safe to repeat. */}}
{{- $wait := (.Values.autopilot).drainWait | default "10m" }}
{{- $args = concat $args (list "--remove" "--force" "--ignore-missing" "--wait" $wait) }}
{{ include "tenure.job" (dict "root" . "task" "drain" "hooks" "pre-upgrade" "retries" 3 "args" $args) }}
{{- end }}
{{- end }}
