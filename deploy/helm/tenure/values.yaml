image:
  # As `docker build -f deploy/Dockerfile -t tenure .` names it.
  repository: tenure
  # Name a version as soon as there is a registry: without one it is whatever `latest` is.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# 1, or an odd number: 3 go on without any one of them, 5 without any two. Those that are added later join as
# learners, and vote after `tenure member promote`. Before there are fewer, `tenure member remove` those that go.
replicas: 3

# Of each member. Neither can be changed once it is installed.
persistence:
  # Empty is the cluster's default.
  storageClass: ""
  size: 10Gi

resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 4Gi }

# `tenure serve --help` lists them: --quota-bytes=4GiB
extraArgs: []
# In the form of a container's `env`.
extraEnv: []

tls:
  # A secret with tls.crt and tls.key, as cert-manager makes them, for NAME, NAME.NAMESPACE, localhost, and each member:
  # NAME-0.NAME-peer, NAME-1.NAME-peer and so on. List the members: most clients refuse a wildcard before a single label.
  # Clients speak https then. To change a running cluster over, first add --tls-mode=allow to extraArgs.
  secretName: ""
  # They must show a certificate of an authority in the secret's ca.crt, too.
  clientCertificates: false

# A secret whose key `secret` all members have (`openssl rand -hex 32` makes one): who has another, or none, is no member.
# Members that are added while authentication is on need it.
clusterSecretName: ""

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}

service:
  type: ClusterIP
  annotations: {}

# Members ask nothing of Kubernetes. Without `create` and `name` it is the namespace's default account.
serviceAccount:
  create: false
  name: ""
  annotations: {}

podDisruptionBudget:
  enabled: true

networkPolicy:
  enabled: true
  # Who reaches the client port, in the form of a NetworkPolicy's `from`: the pods of this namespace.
  clients:
    - podSelector: {}
  # Who reaches port 2381, which serves only health and metrics. Name the namespace of your Prometheus here.
  metrics:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }
