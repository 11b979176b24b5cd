# Prometheus for the nodes of one network. See docs/operate/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

scrape_configs:
  # The rules and the dashboard look for this job name.
  - job_name: hypernode
    static_configs:
      # The HTTP port of each node. On a card it is 80: "192.168.1.11:80".
      - targets: ["127.0.0.1:8080"]

  # With a token, a node also tells the holder's pay, and names all monitors. A token works only at the node that made
  # it. So give each such node a job like this, with a job_name of its own, and take it from the list above.
  # - job_name: board
  #   authorization:
  #     credentials_file: /etc/prometheus/board.token
  #   static_configs:
  #     - targets: ["192.168.1.11:80"]
  #       labels: {job: hypernode}

# Prometheus only shows alerts. To be told of them, run an Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]
