x-broker-environment: &broker-environment
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker-1:9093,2@broker-2:9093
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 2
services:
  broker-1: &broker
    image: apache/kafka:3.9.0
    hostname: broker-1
    environment: { <<: *broker-environment, KAFKA_NODE_ID: 1 }
    volumes: ['one:/var/lib/kafka/data']
    stop_grace_period: 2m
  broker-2:
    <<: *broker
    hostname: broker-2
    environment: { <<: *broker-environment, KAFKA_NODE_ID: 2 }
    volumes: ['two:/var/lib/kafka/data']
  ui:
    image: provectuslabs/kafka-ui
    ports: ['8080']
    depends_on: [broker-1, broker-2]
volumes: { one: null, two: null }
