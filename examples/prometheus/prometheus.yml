# Prometheus for the nodes of one network. See docs/operate/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

scrape_configs:
  # The rules and the dashboard look for this job name.
  - job_name: hypernode
    # Without a token, a node names only public monitors. A token works only at the node that made it.
    # authorization:
    #   credentials_file: /etc/prometheus/hypernode.token
    static_configs:
      # The HTTP port of each node. On a card it is 80: "192.168.1.11:80".
      - targets: ["127.0.0.1:8080"]

# Prometheus only shows alerts. To be told of them, run an Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]
