global:
  scrape_interval: 15s
rule_files:
  - /etc/prometheus/alerts.yml
scrape_configs:
  - job_name: kvraft
    scheme: https
    tls_config:
      ca_file: /etc/kvraft-client/authority.crt
      server_name: server.cluster
    basic_auth:
      username: default
      password_file: /etc/kvraft-client/password
    static_configs:
      - targets: ["kvraft-1:9001", "kvraft-2:9001", "kvraft-3:9001"]
