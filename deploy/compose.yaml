# A cluster of three members with TLS and authentication on one host. Generate root's password and the cluster secret
# once, and keep that file:
#
#   (umask 077; set -C; printf 'TENURE_ROOT_PASSWORD=%s\nTENURE_CLUSTER_SECRET=%s\n' \
#     "$(openssl rand -hex 16)" "$(openssl rand -hex 32)" > deploy/.env)
#
# To start the cluster and log in as root, with the password from deploy/.env:
#
#   docker compose -f deploy/compose.yaml up -d --build
#   docker compose -f deploy/compose.yaml cp certificates:/var/lib/tenure/ca.crt .
#   curl -u root --cacert ca.crt https://localhost:2379/v1/cluster
#
# The password is used only for a new cluster. To keep serving from volumes whose cluster has authentication off, add
# TENURE_ALLOW_OPEN_ACCESS=true to deploy/.env.
#
# The `certificates` service creates a CA in the `tls` volume. The members mount that volume too, which is acceptable on
# a single host. The client ports are published only on the host's loopback interface.
#
# To add Prometheus with the alert rules, and Grafana with the dashboard at http://localhost:3000:
#
#   docker compose -f deploy/compose.yaml --profile observability up -d
name: tenure
# These stop compose before it replaces any container.
x-required:
  - ${TENURE_ROOT_PASSWORD:?create deploy/.env as the top of deploy/compose.yaml says. If your cluster already runs
    without authentication, also add TENURE_ALLOW_OPEN_ACCESS=true}
  - ${TENURE_CLUSTER_SECRET:?create deploy/.env as the top of deploy/compose.yaml says}
x-member: &member
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  image: tenure
  # An image that is too old for this setting refuses the flag. It would ignore a variable, and start open.
  command: [serve, --initial-root-password-file, /run/secrets/root-password]
  secrets:
    - { source: root-password, uid: "65532", gid: "65532", mode: 0400 }
    - { source: cluster-secret, uid: "65532", gid: "65532", mode: 0400 }
  restart: unless-stopped
  stop_grace_period: 30s
  networks: [tenure]
  depends_on:
    certificates: { condition: service_completed_successfully }
  healthcheck:
    test: ["CMD", "/usr/local/bin/tenure", "health", "--endpoints", "http://127.0.0.1:2381"]
    interval: 10s
    timeout: 5s
    start_period: 30s
x-cluster: &cluster
  # The first three members form the cluster. One that you add or replace later joins it with the cluster secret.
  TENURE_BOOTSTRAP_EXPECT: "3"
  TENURE_JOIN: http://tenure-1:2380,http://tenure-2:2380,http://tenure-3:2380
  TENURE_CLUSTER_SECRET_FILE: /run/secrets/cluster-secret
  TENURE_ALLOW_OPEN_ACCESS: ${TENURE_ALLOW_OPEN_ACCESS:-false}
  TENURE_TLS_CERT: /etc/tenure/tls/members.crt
  TENURE_TLS_KEY: /etc/tenure/tls/members.key
  TENURE_LISTEN_METRICS: http://0.0.0.0:2381
services:
  # Issues a new server certificate on every `up`. Running members reload it without a restart.
  certificates:
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    image: tenure
    command: [cert, issue, --init, --dir, /var/lib/tenure, --server, members, --san, "tenure-1,tenure-2,tenure-3"]
    volumes: ["tls:/var/lib/tenure"]
  tenure-1:
    <<: *member
    environment:
      <<: *cluster
      TENURE_NAME: tenure-1
      TENURE_ADVERTISE_CLIENT: https://tenure-1:2379
      TENURE_ADVERTISE_PEER: http://tenure-1:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["tenure-1:/var/lib/tenure", "tls:/etc/tenure/tls:ro"]
  tenure-2:
    <<: *member
    environment:
      <<: *cluster
      TENURE_NAME: tenure-2
      TENURE_ADVERTISE_CLIENT: https://tenure-2:2379
      TENURE_ADVERTISE_PEER: http://tenure-2:2380
    ports: ["127.0.0.1:2479:2379"]
    volumes: ["tenure-2:/var/lib/tenure", "tls:/etc/tenure/tls:ro"]
  tenure-3:
    <<: *member
    environment:
      <<: *cluster
      TENURE_NAME: tenure-3
      TENURE_ADVERTISE_CLIENT: https://tenure-3:2379
      TENURE_ADVERTISE_PEER: http://tenure-3:2380
    ports: ["127.0.0.1:2579:2379"]
    volumes: ["tenure-3:/var/lib/tenure", "tls:/etc/tenure/tls:ro"]
  prometheus:
    profiles: [observability]
    image: prom/prometheus:v3.13.2
    restart: unless-stopped
    networks: [tenure]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus/prometheus.yaml:/etc/prometheus/prometheus.yml:ro
      - ./prometheus/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus
  # Anyone on this host can view the dashboard without logging in. Log in as admin to make changes.
  grafana:
    profiles: [observability]
    image: grafana/grafana:13.4.0
    restart: unless-stopped
    networks: [tenure]
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/tenure.json
    volumes:
      - ./grafana/provisioning/datasources/prometheus.yaml:/etc/grafana/provisioning/datasources/prometheus.yaml:ro
      - ./grafana/provisioning/dashboards/tenure.yaml:/etc/grafana/provisioning/dashboards/tenure.yaml:ro
      - ./grafana/tenure.json:/var/lib/grafana/dashboards/tenure.json:ro
secrets:
  root-password: { environment: TENURE_ROOT_PASSWORD }
  cluster-secret: { environment: TENURE_CLUSTER_SECRET }
networks:
  tenure: {}
volumes:
  prometheus: {}
  tls: {}
  tenure-1: {}
  tenure-2: {}
  tenure-3: {}
