# An edge at a remote site, with TLS and JWT authentication (docs/remote-sites.md).
#   export NODE=site1 SECRETS=/etc/sluicemq KAFKA_SERVERS=kafka-1:9093 JWKS_URL=https://login.example.com/jwks.json
#   docker compose -f deploy/compose/compose.edge.yaml up --build --detach
# SECRETS is a folder with kafka.properties, tls.crt and tls.key that user 1883 can read.
# Offline, cached keys last SLUICEMQ_AUTH_JWT_JWKS_MAX_STALE and no restart: serve the key set at the site.
name: sluicemq-edge

services:
  edge:
    image: sluicemq-gateway:0.6.0
    build:
      context: ../..
      dockerfile: deploy/images/gateway.Dockerfile
    command: [gateway, --role, edge, --spool, /spool]
    environment:
      TB_SERVICE_ID: ${NODE:?the node id}
      TB_KAFKA_SERVERS: ${KAFKA_SERVERS:?the bootstrap servers}
      SLUICEMQ_KAFKA_CONFIG: /secrets/kafka.properties
      SLUICEMQ_AUTH_PROVIDERS: jwt
      SLUICEMQ_AUTH_JWT_JWKS_URL: ${JWKS_URL:?the key set of the token issuer}
      SLUICEMQ_AUTH_JWT_AUDIENCE: ${JWT_AUDIENCE:-sluicemq}
      SLUICEMQ_DRAIN_SEC: "30"
      LISTENER_TCP_ENABLED: "false"
      LISTENER_SSL_ENABLED: "true"
      LISTENER_SSL_PEM_CERT: /secrets/tls.crt
      LISTENER_SSL_PEM_KEY: /secrets/tls.key
    ports: ["8883:8883"]
    volumes: ["${SECRETS:?a folder}:/secrets:ro", "spool:/spool"]
    restart: unless-stopped
    init: true
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 60s
    logging:
      options:
        max-size: 16m
        max-file: "3"

volumes:
  # Holds acknowledged messages that Kafka does not have yet.
  spool:
