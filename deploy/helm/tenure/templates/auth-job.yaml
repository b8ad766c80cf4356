{{- /*
Turns authentication on in a cluster that has data, and changes nothing if it is on already. A generated password gets
no Job, because only the user knows whether the clients are ready to log in. The command fails until the members are
ready, so the Job relies on its retries, which last about half an hour.
*/}}
{{- if (.Values.auth).rootPasswordSecretName }}
{{- $args := list "auth" "enable" }}
{{ include "tenure.job" (dict "root" . "task" "auth" "hooks" "post-install,post-upgrade" "retries" 10 "args" $args) }}
{{- end }}
