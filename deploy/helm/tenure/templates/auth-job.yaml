{{- /*
The command changes nothing if authentication is on already. It fails until the members are ready, so the Job relies on
its retries, which last about half an hour.
*/}}
{{- if (.Values.auth).rootPasswordSecretName }}
{{- $args := list "auth" "enable" }}
{{ include "tenure.job" (dict "root" . "task" "auth" "hooks" "post-install,post-upgrade" "retries" 10 "args" $args) }}
{{- end }}
