#!/usr/bin/env bash
# Lints the chart, holds what it gives against Kubernetes' schemas, and renders deploy/kubernetes/tenure.yaml, which
# is what it gives by default. Fails if that was another; then it is right now. Takes helm and kubernetes-validate.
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
tls: { secretName: tenure-tls, clientCertificates: true }
clusterSecretName: tenure-cluster
service: { type: LoadBalancer, annotations: { internal: "true" } }
serviceAccount: { create: true, annotations: { role: store } }
networkPolicy: { clients: [{ namespaceSelector: {} }] }
VALUES

helm lint --strict --quiet tenure
helm lint --strict --quiet tenure -f "$made/all.yaml"
helm template tenure tenure >"$made/default.yaml"
helm template prod tenure -f "$made/all.yaml" >"$made/prod.yaml"
helm template one tenure --set replicas=1,podDisruptionBudget.enabled=false,networkPolicy.enabled=false >"$made/one.yaml"
helm template tls tenure --set tls.secretName=tenure-tls,networkPolicy.metrics=null >"$made/tls.yaml"
for wrong in replicas=0 replica=3 persistence.size=much; do
    if helm template tenure tenure --set "$wrong" >/dev/null 2>&1; then
        echo "the chart takes $wrong"
        exit 1
    fi
done

{
    echo '# What deploy/helm/tenure gives by default: deploy/helm/check.sh writes this file.'
    grep -vE '^# Source: |app.kubernetes.io/(instance|managed-by): |helm.sh/chart: ' "$made/default.yaml"
} >"$made/tenure.yaml"

# The oldest and the newest that are looked after by anybody.
for version in 1.29 1.37; do
    kubernetes-validate --strict --quiet -k "$version" "$made"/{default,prod,one,tls,tenure}.yaml
done

if ! cmp -s "$made/tenure.yaml" ../kubernetes/tenure.yaml; then
    cp "$made/tenure.yaml" ../kubernetes/tenure.yaml
    echo 'deploy/kubernetes/tenure.yaml was not what the chart gives, and is now: commit it'
    exit 1
fi
