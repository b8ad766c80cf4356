# Scrapes the three members of deploy/compose.yaml. For another cluster, put your members' addresses in `targets`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  # The alert rules select jobs whose name contains "tenure". Use a separate job for each cluster.
  - job_name: tenure
    # These are the --listen-metrics addresses. The client port also serves /metrics. To scrape it over TLS, add:
    #   scheme: https
    #   tls_config: { ca_file: ca.crt }
    static_configs:
      - targets: ["tenure-1:2381", "tenure-2:2381", "tenure-3:2381"]
