image:
  # The default is the name of the image that `docker build -f deploy/Dockerfile -t tenure .` builds.
  repository: tenure
  # Set a version if you pull the image from a registry. An empty tag means `latest`.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of members. Use an odd number: 3 members tolerate one failure, and 5 tolerate two.
# When you scale up, the new members join as learners. Run `tenure member promote` to make them voters.
# Before you scale down, run `tenure member remove` for each member that will go away.
replicas: 3

# The data volume of each member. You cannot change these two values after the installation.
persistence:
  # Leave this empty to use the default storage class of the Kubernetes cluster.
  storageClass: ""
  size: 10Gi

resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 4Gi }

# Extra arguments for `tenure serve`, such as --quota-bytes=4GiB. `tenure serve --help` lists them all.
extraArgs: []
# Extra environment variables, in the format of a container's `env`.
extraEnv: []

tls:
  # The name of a Secret with tls.crt and tls.key, in the format that cert-manager uses. If you set it, clients must use
  # HTTPS. To turn on TLS in a running cluster, first add --tls-mode=allow to extraArgs.
  #
  # The certificate must be valid for these names, where NAME is the name of the StatefulSet:
  #   NAME, NAME.NAMESPACE, localhost, NAME-0.NAME-peer, NAME-1.NAME-peer and so on for each member
  # List each member, because most clients reject a wildcard that only one label follows, such as *.NAME-peer.
  secretName: ""
  # Requires clients to present a certificate that is signed by a CA in the Secret's ca.crt.
  clientCertificates: false

# The name of a Secret that holds the cluster's shared secret under the key `secret`. Generate the value with
# `openssl rand -hex 32`. Members use it to verify each other, and reject a member whose secret is missing or different.
# You need it to add members while authentication is on.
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

# Members do not call the Kubernetes API. If you set neither `create` nor `name`, the pods use the namespace's default
# service account.
serviceAccount:
  create: false
  name: ""
  annotations: {}

podDisruptionBudget:
  enabled: true

networkPolicy:
  enabled: true
  # The sources that may connect to the client port, in the format of a NetworkPolicy's `from`. The default allows all
  # pods in this namespace.
  clients:
    - podSelector: {}
  # The sources that may connect to port 2381, which serves only health checks and metrics. Add the namespace of your
  # Prometheus here.
  metrics:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }
