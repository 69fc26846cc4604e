# Three servers with daily backups. docs/operate/CONTAINERS.md explains this file.
#
#     docker volume create kvraft_backups
#     docker compose up --detach --wait
#     docker compose --profile monitoring up --detach     # also Prometheus and Grafana
name: kvraft

x-container: &container
  image: ${KVRAFT_IMAGE:-kvraft:0.9.0}
  # The service `secrets` pulls or builds the image.
  pull_policy: never
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]

x-options: &options
  KVRAFT_PEERS: kvraft-1:7001,kvraft-2:7001,kvraft-3:7001
  KVRAFT_LISTEN: 0.0.0.0:7001
  KVRAFT_CERTIFICATES: /etc/kvraft/certificates
  KVRAFT_PASSWORD_FILE: /etc/kvraft/password
  # Applications on this file's network need no TLS.
  KVRAFT_PLAIN_CLIENTS: "true"
  # Otherwise clients would stay connected to a server that is cut off from the majority.
  KVRAFT_DISCONNECT_WHEN_CUT_OFF: "true"
  KVRAFT_SENTINEL_PORT: 26379
  KVRAFT_SENTINEL_WITHOUT_LOGIN: ${KVRAFT_SENTINEL_WITHOUT_LOGIN:-false}
  # Each server needs several times as much memory, and more for large commands. See "Memory" and
  # "Large commands" in docs/operate/CAPACITY.md.
  KVRAFT_MAX_DATA: ${KVRAFT_MAX_DATA:-1GB}
  # Servers without data wait for the cluster or a restore, except while `kvraft init` runs below.
  KVRAFT_NEVER_EMPTY: "true"
  KVRAFT_INIT_AT: backups:7002

x-server: &server
  <<: *container
  restart: unless-stopped
  depends_on:
    secrets: { condition: service_completed_successfully }
  networks:
    default:
      # This name has the addresses of all servers that run.
      aliases: [kvraft]

services:
  # Makes the password and the certificates at the first start, and ends.
  secrets:
    <<: *container
    pull_policy: missing
    build:
      context: ../../../..
      dockerfile: kvraft/server/deploy/image/Dockerfile
    environment: *options
    volumes: [secrets:/etc/kvraft, client:/etc/kvraft-client]
    network_mode: none
    healthcheck: { disable: true }
    entrypoint: [sh, -ec]
    command:
      - |
        cd /etc/kvraft
        if [ ! -d certificates ]; then
            rm -rf new
            kvraft certificates --peers "$$KVRAFT_PEERS" --hosts kvraft --out new >/dev/null
            sync && mv new certificates
        fi
        if [ ! -s password ]; then
            head -c 32 /dev/urandom | sha256sum | head -c 64 >password.new
            sync && mv password.new password
        fi
        cp password certificates/authority.crt /etc/kvraft-client
        echo "redis://:$$(cat password)@kvraft:7001" >/etc/kvraft-client/url
        chmod 644 /etc/kvraft-client/* && sync

  kvraft-1:
    <<: *server
    environment: { <<: *options, KVRAFT_ID: kvraft-1 }
    volumes: [data-1:/var/lib/kvraft, secrets:/etc/kvraft:ro]
    ports: ["127.0.0.1:7001:7001"]

  kvraft-2:
    <<: *server
    environment: { <<: *options, KVRAFT_ID: kvraft-2 }
    volumes: [data-2:/var/lib/kvraft, secrets:/etc/kvraft:ro]
    ports: ["127.0.0.1:7002:7001"]

  kvraft-3:
    <<: *server
    environment: { <<: *options, KVRAFT_ID: kvraft-3 }
    volumes: [data-3:/var/lib/kvraft, secrets:/etc/kvraft:ro]
    ports: ["127.0.0.1:7003:7001"]

  # Lets the servers create their cluster, unless one of its volumes shows that they have had one.
  # Then makes a backup whenever the latest one is a day old.
  backups:
    <<: *container
    restart: unless-stopped
    depends_on:
      secrets: { condition: service_completed_successfully }
    environment: *options
    volumes: [backups:/var/backups/kvraft, secrets:/etc/kvraft]
    healthcheck: { disable: true }
    entrypoint: [sh, -c]
    command:
      - |
        trap 'exit 0' TERM INT
        if [ "${KVRAFT_NEVER_EMPTY:-}" != true ]; then
            kvraft init --remember-in /etc/kvraft --remember-in /var/backups/kvraft "$$KVRAFT_PEERS" &
            wait $$! || exit
        fi
        while true; do
            if [ -z "$$(find /var/backups/kvraft -name 'kvraft-*Z.backup' -mmin -1440)" ]; then
                kvraft backup /var/backups/kvraft --keep ${BACKUPS_TO_KEEP:-7} --verify "$$KVRAFT_PEERS" &
                wait
            fi
            sleep 60 & wait
        done

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    depends_on:
      secrets: { condition: service_completed_successfully }
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../chart/monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - client:/etc/kvraft-client:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    depends_on:
      secrets: { condition: service_completed_successfully }
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /etc/kvraft-client/password
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboard.json
    volumes:
      - ./grafana.yml:/etc/grafana/provisioning/datasources/prometheus.yml:ro
      - ../chart/monitoring/dashboard.json:/etc/grafana/dashboard.json:ro
      - client:/etc/kvraft-client:ro
    ports: ["127.0.0.1:3000:3000"]

volumes:
  data-1:
  data-2:
  data-3:
  # Compose never deletes an external volume, not even with `down --volumes`.
  backups: { external: true, name: kvraft_backups }
  # The servers' keys, and the password.
  secrets:
  # What applications need: the files url, password and authority.crt.
  client:
  prometheus:
