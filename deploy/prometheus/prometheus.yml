# Scrapes the three machines of docs/deploy.md. The alerts and the dashboard expect this job name.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: sluicemq
    static_configs:
      - targets: ["h1:9464", "h2:9464"]  # gateways
      - targets: ["h1:9465", "h2:9465"]  # routers
      - targets: ["h3:9466", "h3:9470"]  # the sink and the admin server
      # - targets: ["h1:9473", "h2:9473"]  # the workers for bridges and webhooks
      # - targets: ["h3:9474"]  # the Kafka integrations
