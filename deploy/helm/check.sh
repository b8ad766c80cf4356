#!/usr/bin/env bash
# Lints the chart, validates its output against the Kubernetes schemas, and regenerates deploy/kubernetes/tenure.yaml
# from it. If that file was out of date, the script updates it and fails. tests/system/chart.py runs what the chart
# renders. Needs helm and kubernetes-validate.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")"

made=$(mktemp -d)
trap 'rm -rf "$made"' EXIT

cat >"$made/all.yaml" <<'VALUES'
image: { repository: registry.example/tenure, tag: 0.2.0, pullPolicy: Always }
imagePullSecrets: [{ name: registry }]
replicas: 5
persistence: { storageClass: fast, size: 20Gi }
extraArgs: [--quota-bytes=4GiB]
extraEnv: [{ name: TENURE_LOG_LEVEL, value: debug }]
podAnnotations: { team: a }
podLabels: { team: a }
priorityClassName: high
nodeSelector: { disk: ssd }
tolerations: [{ key: dedicated, operator: Exists }]
affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } }
autopilot: { zoneLabel: example.com/rack, drainWait: 1h, previousReplicas: 7 }
extraVolumes: [{ name: audit, emptyDir: {} }]
extraVolumeMounts: [{ name: audit, mountPath: /var/log/tenure }]
listenHost: 0.0.0.0
tls: { secretName: tenure-tls, clientCertificates: true, clientSecretName: tenure-client }
auth: { rootPasswordSecretName: tenure-root, allowOpenAccess: true }
encryption: { keySecretName: tenure-key, oldKeySecretName: tenure-old-key }
backup: { to: s3://backups/tenure, keep: 30d, every: 12h, images: 3, credentialsSecretName: s3, keySecretName: age }
jobs: { podAnnotations: { team: a }, podLabels: { sidecar.istio.io/inject: "false" } }
clusterSecretName: tenure-cluster
dns: { enabled: true, clusterIP: 10.96.0.53, extraArgs: [--max-addresses=8], user: dns, passwordSecretName: dns }
service: { type: LoadBalancer, annotations: { internal: "true" } }
serviceAccount: { create: true, annotations: { role: store } }
networkPolicy: { clients: [{ namespaceSelector: {} }] }
VALUES

# kubernetes-validate has no schemas for the Prometheus Operator's objects, so they are rendered separately.
monitoring=(--set 'metrics.serviceMonitor.enabled=true,metrics.prometheusRule.enabled=true')

# The chart generates Secrets only if it can ask the Kubernetes API for the existing ones.
own_secrets=(--set 'auth.rootPasswordSecretName=tenure-secrets,clusterSecretName=tenure-secrets')

# render RELEASE OPTION...
render() {
    helm template "$1" tenure "${own_secrets[@]}" "${@:2}"
}

fail() {
    echo "$1"
    exit 1
}

# Flux leaves symbolic links out of a chart.
[ -z "$(find tenure -type l)" ] || fail 'the chart has a symbolic link'
cmp -s tenure/alerts.yaml ../prometheus/alerts.yaml || fail 'copy deploy/prometheus/alerts.yaml into the chart'

helm lint --strict --quiet tenure "${own_secrets[@]}"
helm lint --strict --quiet tenure -f "$made/all.yaml" "${monitoring[@]}"
render tenure >"$made/default.yaml"
helm template prod tenure -f "$made/all.yaml" >"$made/prod.yaml"
render one --set replicas=1,podDisruptionBudget.enabled=false,networkPolicy.enabled=false >"$made/one.yaml"
render tls --set tls.secretName=tenure-tls,networkPolicy.metrics=null >"$made/tls.yaml"
for wrong in replicas=0 replica=3 persistence.size=much backup.to=backups autopilot.drainWait=long listenHost=:: \
    auth.allowOpenAccess=yes auth.rootPasswordSecretName= clusterSecretName= dns.enabled=true \
    encryption.key=key encryption.keySecretName=key,backup.to=/backups; do
    if render tenure --set "$wrong" >/dev/null 2>&1; then
        fail "the chart takes $wrong"
    fi
done

render_pod_template() {
    render tenure --set "replicas=$1" --show-only templates/statefulset.yaml | grep -v '^  replicas: '
}
[ "$(render_pod_template 1)" = "$(render_pod_template 5)" ] || fail 'a change of replicas restarts the members'
[ "$(grep -E '^ +- prod-tenure-[0-9]$' "$made/prod.yaml" | xargs)" = '- prod-tenure-5 - prod-tenure-6' ] ||
    fail 'scaling from 7 to 5 does not drain the last two members'

# expect_lines COUNT TEXT VALUES: with these values, that many lines of the output must have the text.
expect_lines() {
    render tenure --set "$3" >"$made/counted.yaml"
    [ "$(grep -cF "$2" "$made/counted.yaml")" = "$1" ] || fail "with $3, the chart must give '$2' $1 times"
}
expect_lines 1 'storageClassName: ""' persistence.storageClass=-
expect_lines 1 'storageClassName: fast' persistence.storageClass=fast
expect_lines 0 'name: TMPDIR' 'extraVolumeMounts[0].name=scratch,extraVolumeMounts[0].mountPath=/tmp/'
expect_lines 1 'name: TMPDIR' 'extraEnv[0].name=TMPDIR,extraEnv[0].value=/scratch'
expect_lines 0 'tenure-drain' replicas=3
expect_lines 0 'TENURE_ALLOW_OPEN_ACCESS' replicas=3
expect_lines 1 'TENURE_ALLOW_OPEN_ACCESS' auth.rootPasswordSecretName=,auth.allowOpenAccess=true,dns.enabled=true
expect_lines 0 'password' auth.rootPasswordSecretName=,auth.allowOpenAccess=true
expect_lines 0 'password' auth.rootPasswordSecretName=,tls.secretName=tls,tls.clientCertificates=true
expect_lines 0 'encryption' replicas=3
expect_lines 0 'encryption' encryption=null
expect_lines 1 'encryption-key-file=' encryption.keySecretName=key
expect_lines 2 'encryption-key-file=' encryption.keySecretName=key,encryption.oldKeySecretName=old
expect_lines 1 'old-encryption-key-file=' encryption.oldKeySecretName=old,backup.to=/backups
expect_lines 1 'UNENCRYPTED_BACKUPS' encryption.keySecretName=key,backup.to=/backups,backup.allowUnencrypted=true

render tenure "${monitoring[@]}" --show-only templates/monitoring.yaml >"$made/monitoring.yaml"
[ "$(grep -c -e '- alert: ' "$made/monitoring.yaml")" = "$(grep -c -e '- alert: ' ../prometheus/alerts.yaml)" ] ||
    fail 'the PrometheusRule does not have the rules of deploy/prometheus/alerts.yaml'

# A file in the repository can hold no secret, and kubectl runs no hooks. Without the Job, an old image would ignore the
# password's variable and start open, so it also gets the flag, which it refuses.
render tenure --no-hooks --set autopilot.enabled=false \
    --set 'extraArgs={--initial-root-password-file=/etc/tenure/root-user/password}' >"$made/static.yaml"
! grep -qE '^kind: (Secret|Job)' "$made/static.yaml" || fail 'the static manifest has a Secret or a Job'

{
    echo '# Generated by deploy/helm/check.sh from the chart in deploy/helm/tenure, without autopilot.'
    echo '# It needs the Secret tenure-secrets: see kustomization.yaml.'
    grep -vE '^# Source: |app.kubernetes.io/(instance|managed-by): |helm.sh/chart: ' "$made/static.yaml"
} >"$made/tenure.yaml"

# The oldest and the newest Kubernetes version that any vendor still supports.
for version in 1.29 1.37; do
    kubernetes-validate --strict --quiet -k "$version" "$made"/{default,prod,one,tls,tenure}.yaml
done

if ! cmp -s "$made/tenure.yaml" ../kubernetes/tenure.yaml; then
    cp "$made/tenure.yaml" ../kubernetes/tenure.yaml
    fail 'deploy/kubernetes/tenure.yaml was not what the chart gives, and is now: commit it'
fi
