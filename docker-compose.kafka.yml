# One Kafka broker on this host, without a password. `down --volumes` deletes its data.
#   docker compose -f docker-compose.kafka.yml up --wait
#   s3mq bench --transport kafka --kafka-bootstrap 127.0.0.1:9092
name: s3mq-kafka
services:
  kafka:
    image: apache/kafka:4.4.0
    ports:
      - 127.0.0.1:9092:9092
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://127.0.0.1:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@127.0.0.1:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
    healthcheck:
      # Kafka's own tools would start a JVM in the middle of a measurement.
      test: [CMD, bash, -c, ": < /dev/tcp/127.0.0.1/9092"]
      interval: 2s
      retries: 60
