# The whole system on one machine, with two gateways and two routers. From the root of the clone:
#   cp deploy/compose/compose.env.example deploy/compose/.env       # then set the passwords
#   docker compose -f deploy/compose/compose.yaml up --build --detach
#   docker compose -f deploy/compose/compose.yaml run --rm --no-deps admin users add ann
# After a new release, stop the components and run `run --rm admin cluster upgrade` (docs/upgrading.md).
# Each history sink needs a JVM, so they are optional: --profile archive, --profile messages, --profile statistics.
# --profile integrations runs the bridges and webhooks of integrations/integrations.toml, and --profile kafka-integrations the rest.
# Ports are published on loopback only, because clients are not authenticated by default (docs/security.md).
name: sluicemq

x-cluster-settings: &cluster-settings
  SLUICEMQ_KAFKA_CONFIG: /run/secrets/kafka.properties
  SLUICEMQ_DEVICES: ${SLUICEMQ_DEVICES:-100000}
  SLUICEMQ_RETENTION: ${SLUICEMQ_RETENTION:-}
  SLUICEMQ_FSYNC: ${SLUICEMQ_FSYNC:-true}
  SLUICEMQ_TOPIC_CONFIG: ${SLUICEMQ_TOPIC_CONFIG:-}

x-part: &part
  environment: *cluster-settings
  secrets: [kafka.properties]
  restart: unless-stopped
  init: true
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Time for a graceful shutdown. A kill loses nothing, but recovery takes longer.
  stop_grace_period: 60s
  logging:
    options:
      max-size: 16m
      max-file: "3"

x-after-topics: &after-topics
  topics:
    condition: service_completed_successfully
  valkey:
    condition: service_healthy
  postgres:
    condition: service_healthy

# Compose stops in the reverse order: gateways, routers, sinks. So the sinks store everything.
x-after-sinks: &after-sinks
  <<: *after-topics
  sink: &started
    condition: service_started
  archive: &optional
    condition: service_started
    required: false
  messages: *optional
  statistics: *optional

x-gateway: &gateway
  <<: *part
  image: sluicemq-gateway:0.6.0
  depends_on:
    <<: *after-topics
    router: *started

x-gateway-settings: &gateway-settings
  <<: *cluster-settings
  TB_KAFKA_SERVERS: ${KAFKA_SERVERS:-kafka:9092}
  SLUICEMQ_STORE: redis://:${VALKEY_PASSWORD:?in .env}@valkey:6379/0
  SLUICEMQ_DATABASE: postgresql://sluicemq:${POSTGRES_PASSWORD:?in .env}@postgres:5432/sluicemq
  SLUICEMQ_AUTH_PROVIDERS: ${SLUICEMQ_AUTH_PROVIDERS:-}
  LISTENER_WS_ENABLED: "true"
  # Other containers, such as the integrations, do not wait behind the clients of the published ports.
  SLUICEMQ_PREFERRED_CLIENTS: ${NETWORK_PREFIX:-172.29.83}.128/25
  SLUICEMQ_DRAIN_SEC: "30"

x-job: &job
  <<: *part
  image: sluicemq-spark:0.6.0
  # Spark's scratch space. Its native libraries are unpacked there and loaded, which the default forbids.
  tmpfs: ["/tmp:exec", "/home/spark:uid=185"]
  depends_on: *after-topics

services:
  kafka:
    image: apache/kafka:4.2.2
    restart: unless-stopped
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      # An auto-created topic would have the wrong settings.
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      # Readers wait for the open transaction of a killed gateway until the broker notices its timeout.
      KAFKA_TRANSACTION_ABORT_TIMED_OUT_TRANSACTION_CLEANUP_INTERVAL_MS: 500
      KAFKA_OFFSETS_LOAD_BUFFER_SIZE: "4096"
      # A single broker needs no replication or rebalance delay.
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
    volumes: [kafka:/var/lib/kafka/data]
    stop_grace_period: 60s
    healthcheck:
      test: [CMD, /opt/kafka/bin/kafka-broker-api-versions.sh, --bootstrap-server, "localhost:9092"]
      interval: 10s
      timeout: 20s
      start_period: 60s
      retries: 5

  topics:
    <<: *part
    image: sluicemq-gateway:0.6.0
    # One service builds each image, because concurrent builds of one tag can fail.
    build:
      context: ../..
      dockerfile: deploy/images/gateway.Dockerfile
    restart: "no"
    command: [topics, create, --kafka, "${KAFKA_SERVERS:-kafka:9092}", --partitions, "4", --node, gw1, --node, gw2]
    healthcheck:
      disable: true
    depends_on:
      kafka:
        condition: service_healthy

  valkey:
    image: valkey/valkey:9.1.2
    restart: unless-stopped
    # A power cut can leave a torn end in its log, with which it would not start. The sink writes that part again.
    entrypoint:
      - sh
      - -c
      - yes | valkey-check-aof --fix appendonlydir/appendonly.aof.manifest; exec docker-entrypoint.sh "$$@"
      - sh
    # An evicted key would be a lost message.
    command:
      - valkey-server
      - --appendonly
      - "yes"
      - --appendfsync
      - everysec
      - --maxmemory-policy
      - noeviction
      - --requirepass
      - ${VALKEY_PASSWORD:?in .env}
    environment:
      REDISCLI_AUTH: ${VALKEY_PASSWORD:?in .env}
    volumes: [valkey:/data]
    healthcheck:
      test: [CMD, valkey-cli, ping]
      interval: 5s
      timeout: 3s
      retries: 10

  postgres:
    image: postgres:17.12-bookworm
    restart: unless-stopped
    environment:
      POSTGRES_USER: sluicemq
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?in .env}
      POSTGRES_DB: sluicemq
    volumes: [postgres:/var/lib/postgresql/data]
    shm_size: 128m
    healthcheck:
      test: [CMD, pg_isready, --username, sluicemq]
      interval: 5s
      timeout: 3s
      retries: 10

  gw1:
    <<: *gateway
    environment:
      <<: *gateway-settings
      TB_SERVICE_ID: gw1
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:8084:8084"]

  gw2:
    <<: *gateway
    environment:
      <<: *gateway-settings
      TB_SERVICE_ID: gw2
    ports: ["127.0.0.1:1884:1883", "127.0.0.1:8085:8084"]

  # Optional: the gateways above also serve remote edges (compose.edge.yaml).
  coordinator:
    <<: *gateway
    profiles: [coordinator]
    command: [coordinator]
    environment:
      <<: *cluster-settings
      TB_SERVICE_ID: coordinator1
      TB_KAFKA_SERVERS: ${KAFKA_SERVERS:-kafka:9092}
      SLUICEMQ_STORE: redis://:${VALKEY_PASSWORD:?in .env}@valkey:6379/0

  # One router is active and the other is its standby. Their position is in Kafka.
  router:
    <<: *job
    build:
      context: ../..
      dockerfile: deploy/images/spark.Dockerfile
    command:
      - sluicemq
      - submit
      - router
      - --kafka=${KAFKA_SERVERS:-kafka:9092}
      - --router-id=router
      - --snapshot-dir=/tmp/sluicemq-routes
    depends_on: *after-sinks
    # A router waits up to 60 s for the other to take over.
    stop_grace_period: 75s

  router2:
    <<: *job
    command:
      - sluicemq
      - submit
      - router
      - --kafka=${KAFKA_SERVERS:-kafka:9092}
      - --router-id=router2
      - --snapshot-dir=/tmp/sluicemq-routes
    stop_grace_period: 75s
    depends_on: *after-sinks

  sink:
    <<: *job
    command:
      - sluicemq
      - submit
      - sink
      - --kafka=${KAFKA_SERVERS:-kafka:9092}
    environment:
      <<: *cluster-settings
      SLUICEMQ_STORE: redis://:${VALKEY_PASSWORD:?in .env}@valkey:6379/0

  admin:
    <<: *part
    image: sluicemq-admin:0.6.0
    build:
      context: ../..
      dockerfile: deploy/images/admin.Dockerfile
    environment:
      <<: *cluster-settings
      TB_KAFKA_SERVERS: ${KAFKA_SERVERS:-kafka:9092}
      SLUICEMQ_DATABASE: postgresql://sluicemq:${POSTGRES_PASSWORD:?in .env}@postgres:5432/sluicemq
      SLUICEMQ_STORE: redis://:${VALKEY_PASSWORD:?in .env}@valkey:6379/0
      SLUICEMQ_MESSAGE_STORE: postgresql://sluicemq:${POSTGRES_PASSWORD:?in .env}@postgres:5432/sluicemq
      SLUICEMQ_STATISTICS_STORE: postgresql://sluicemq:${POSTGRES_PASSWORD:?in .env}@postgres:5432/sluicemq
    ports: ["127.0.0.1:8083:8083"]
    depends_on: *after-topics

  archive:
    <<: *job
    profiles: [archive]
    command:
      - sluicemq
      - submit
      - archive
      - --kafka=${KAFKA_SERVERS:-kafka:9092}
      - --archive=/archive/messages
    volumes: [archive:/archive]

  messages:
    <<: *job
    profiles: [messages]
    command:
      - sluicemq
      - submit
      - messages
      - --kafka=${KAFKA_SERVERS:-kafka:9092}
    environment:
      <<: *cluster-settings
      SLUICEMQ_MESSAGE_STORE: postgresql://sluicemq:${POSTGRES_PASSWORD:?in .env}@postgres:5432/sluicemq

  statistics:
    <<: *job
    profiles: [statistics]
    command:
      - sluicemq
      - submit
      - statistics
      - --kafka=${KAFKA_SERVERS:-kafka:9092}
    environment:
      <<: *cluster-settings
      SLUICEMQ_STATISTICS_STORE: postgresql://sluicemq:${POSTGRES_PASSWORD:?in .env}@postgres:5432/sluicemq

  # For a standby, add --scale integrations=2.
  integrations:
    <<: *gateway
    profiles: [integrations]
    command:
      - integrate
      - /integrations/integrations.toml
      - --no-kafka-job
      - --broker=mqtt://gw1
      - --broker=mqtt://gw2
    environment:
      <<: *cluster-settings
      TB_KAFKA_SERVERS: ${KAFKA_SERVERS:-kafka:9092}
      # Without authentication, the gateways accept any password.
      INTEGRATIONS_PASSWORD: ${INTEGRATIONS_PASSWORD:-unused}
    volumes: ["${INTEGRATIONS:-../../deploy/integrations}:/integrations:ro"]

  # Run only one. Its position is in the volume.
  kafka-integrations:
    <<: *job
    profiles: [kafka-integrations]
    command:
      - sluicemq
      - submit
      - integrations
      - --kafka=${KAFKA_SERVERS:-kafka:9092}
      - --file=/integrations/integrations.toml
      - --checkpoint=/checkpoint/integrations
      - --worker-id=kafka-integrations
    volumes: ["${INTEGRATIONS:-../../deploy/integrations}:/integrations:ro", "kafka-integrations:/checkpoint"]

networks:
  default:
    ipam:
      config:
        - subnet: ${NETWORK_PREFIX:-172.29.83}.0/24
          gateway: ${NETWORK_PREFIX:-172.29.83}.1
          ip_range: ${NETWORK_PREFIX:-172.29.83}.128/25

secrets:
  kafka.properties:
    file: ${KAFKA_CONFIG:-../../deploy/kafka.properties}

volumes:
  kafka:
  valkey:
  postgres:
  archive:
  kafka-integrations:
