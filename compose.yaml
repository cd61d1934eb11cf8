# Three nodes on one machine, for evaluation and tests. See deploy/README.md.
x-node: &node
  image: cairn
  pull_policy: never # the image is not published; cairn-1 builds it
  depends_on: {secret: {condition: service_completed_successfully}}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 90s

x-settings: &settings
  CAIRN_EXPECT: "3"
  CAIRN_JOIN: cairn-1:7072,cairn-2:7072,cairn-3:7072
  CAIRN_SECRET_FILE: /run/secrets/cairn

services:
  cairn-1:
    <<: *node
    build: .
    environment: {<<: *settings, CAIRN_ID: cairn-1, CAIRN_ADVERTISE: cairn-1}
    ports: ["127.0.0.1:7010:7070"]
    volumes: ["cairn-1:/data", "secret:/run/secrets:ro"]
  cairn-2:
    <<: *node
    environment: {<<: *settings, CAIRN_ID: cairn-2, CAIRN_ADVERTISE: cairn-2}
    ports: ["127.0.0.1:7020:7070"]
    volumes: ["cairn-2:/data", "secret:/run/secrets:ro"]
  cairn-3:
    <<: *node
    environment: {<<: *settings, CAIRN_ID: cairn-3, CAIRN_ADVERTISE: cairn-3}
    ports: ["127.0.0.1:7030:7070"]
    volumes: ["cairn-3:/data", "secret:/run/secrets:ro"]

  # Generates the cluster secret on the first start, and exits.
  secret:
    image: busybox
    command: [sh, -c, "cd /secrets && { test -s cairn || { head -c 32 /dev/urandom | base64 > new && chown 65532 new && chmod 400 new && mv new cairn; }; }"]
    network_mode: none
    volumes: ["secret:/secrets"]

volumes:
  cairn-1:
  cairn-2:
  cairn-3:
  secret:
