# Runs a node of hypernode. Load the image first, with `docker load --input hypernode-VERSION-ARCHITECTURE-container.tar.gz`.
# Then run `docker compose up --detach`, and open the link that `docker compose logs` shows.
name: hypernode
services:
  hypernode:
    image: localhost/hypernode:latest
    pull_policy: never
    restart: unless-stopped
    # So that the node can ask the router for its port, and the page can tell your home from the internet.
    network_mode: host
    volumes:
      # It holds the key and what the key has signed. Never run a copy of it, and never restore an old one.
      - data:/data
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # environment:
    # If port 8080 is taken, as on a QNAP:
    #   HYPERNODE_HTTP: "home:8069"
    # To join without the page:
    #   HYPERNODE_JOIN: "hn1…"
    #   HYPERNODE_NAME: ben
    # For a public network, HYPERNODE_JOIN is its line, "hnet1…", and no name is needed.
volumes:
  data:
