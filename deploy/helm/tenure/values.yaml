image:
  # The default is the name of the image that `docker build -f deploy/Dockerfile -t tenure .` builds.
  repository: tenure
  # Set a version if you pull the image from a registry. An empty tag means `latest`.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of members. Use an odd number: 3 members tolerate one failure, and 5 tolerate two.
# With autopilot, change it with `helm upgrade`, in either direction. See docs/helm.md.
replicas: 3

autopilot:
  # Turns autopilot on in a new cluster, and drains members before `helm upgrade` removes their pods. In a cluster that
  # was created without autopilot, also run `tenure autopilot on`.
  # If this is false, run `tenure member promote` after you scale up, and `tenure member remove` before you scale down.
  enabled: true
  # The pod label that names a member's zone. Kubernetes 1.35 and later copy this one from the node. A member whose pod
  # lacks the label has no zone.
  zoneLabel: topology.kubernetes.io/zone
  # How long the Job waits for members to drain. Helm's own --timeout applies too.
  drainWait: 10m
  # The number of members before this upgrade. Set it when you scale down with a tool that renders the chart without
  # access to the Kubernetes API, such as Argo CD, and set it back to 0 afterwards: Argo CD runs the Job before every sync,
  # and the Job fails while no member is running. Helm finds the number by itself.
  previousReplicas: 0

# The data volume of each member. You cannot change these two values after the installation.
persistence:
  # Leave this empty to use the default storage class of the Kubernetes cluster. "-" means no class, for volumes that
  # you create yourself.
  storageClass: ""
  size: 10Gi

resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 4Gi }

# Extra arguments for `tenure serve`, such as --quota-bytes=4GiB. `tenure serve --help` lists them all.
extraArgs: []
# Extra environment variables, in the format of a container's `env`.
extraEnv: []
# Extra volumes of the members, in the formats of a pod's `volumes` and a container's `volumeMounts`.
extraVolumes: []
extraVolumeMounts: []

# The address that the members listen on. [::] accepts both IPv4 and IPv6. 0.0.0.0 accepts only IPv4.
listenHost: "[::]"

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
  # The name of a Secret with the client certificate (tls.crt and tls.key) of the chart's Jobs. If you leave it empty,
  # they present the members' certificate, which must then be valid for client authentication too.
  clientSecretName: ""

# A new cluster starts with authentication on. The chart generates root's password, and keeps it in the Secret
# NAME-root-password over upgrades and after `helm uninstall`. It generates none if you set one of these two values, or
# install with tls.clientCertificates.
auth:
  # The name of your own Secret, which holds root's password under the key `password`. In a release that runs without
  # authentication, a Job turns it on. If authentication is on already, the password is not changed.
  rootPasswordSecretName: ""
  # While authentication is off, lets everyone who reaches the client port read and change everything. This does not
  # turn authentication off.
  allowOpenAccess: false

# Encrypts the members' volumes. See docs/helm.md.
encryption:
  # The name of a Secret that holds the output of `openssl rand -base64 32` under the key `key`. Keep a copy, and never
  # change it in that Secret. With backup.to, you also need backup.keySecretName or backup.allowUnencrypted.
  keySecretName: ""
  # The name of the Secret with the key that the volumes have so far. Set both values to change the key, or only this
  # one to turn encryption off.
  oldKeySecretName: ""

backup:
  # Where the members write continuous backups: s3://bucket/path, gs://…, az://…, or a directory in one of the
  # extraVolumes that all members share. Leave it empty for no backups.
  to: ""
  # How far back you can restore, the time between full backups, and the minimum number of those to keep. The defaults
  # are 7d, 1d and 2.
  keep: ""
  every: ""
  images: null
  # The name of a Secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID. Not needed if the service
  # account has access to the bucket.
  credentialsSecretName: ""
  # The name of a Secret that holds an age identity or a passphrase under the key `key`, to encrypt the backups.
  keySecretName: ""
  # Lets members with encryption.keySecretName write backups that are not encrypted.
  allowUnencrypted: false

# These objects need the Prometheus Operator. Give them the labels that your Prometheus selects.
metrics:
  serviceMonitor:
    enabled: false
    labels: {}
    # Leave this empty to use Prometheus's default.
    interval: ""
  # The alert rules cover all Tenure clusters that a Prometheus scrapes, so enable them in only one release.
  prometheusRule:
    enabled: false
    labels: {}

# The name of a Secret that holds the cluster's shared secret under the key `secret`. Generate the value with
# `openssl rand -hex 32`. Members use it to verify each other, and reject a member whose secret is missing or different.
clusterSecretName: ""
# Generates a cluster secret if clusterSecretName is empty. It is kept over upgrades and after `helm uninstall`.
# Without any cluster secret, a new member needs another credential to join, unless the release is open, and a member
# cannot rejoin by itself after it has lost its volume.
generateClusterSecret: true

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}

# Labels and annotations for the pods of the chart's Jobs, for example to keep a service mesh's sidecar out of them.
jobs:
  podAnnotations: {}
  podLabels: {}

service:
  type: ClusterIP
  annotations: {}

# Members do not call the Kubernetes API. If you set neither `create` nor `name`, the pods use the namespace's default
# service account.
serviceAccount:
  create: false
  name: ""
  annotations: {}

# Runs `tenure dns` behind the Service NAME-dns. Every pod that reaches it sees all services that its user may read.
dns:
  enabled: false
  replicas: 2
  # A fixed address for the Service, to which CoreDNS can forward.
  clusterIP: ""
  extraArgs: []
  # A user who may read services/, and a Secret that holds the password under the key `password`. You need both, unless
  # the release is open or requires client certificates.
  user: ""
  passwordSecretName: ""

podDisruptionBudget:
  enabled: true

networkPolicy:
  enabled: true
  # The sources that may connect to the client port, in the format of a NetworkPolicy's `from`. The default allows all
  # pods in this namespace. The chart's Jobs are always allowed.
  clients:
    - podSelector: {}
  # The sources that may connect to port 2381, which serves only health checks and metrics. Add the namespace of your
  # Prometheus here.
  metrics:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }
