services:
  es01:
    image: docker.elastic.co/elasticsearch/elasticsearch:${STACK_VERSION}
    environment:
      - node.name=es01
      - discovery.type=single-node
      - bootstrap.memory_lock=true
      - ES_JAVA_OPTS=-Xms512m -Xmx512m
    mem_limit: ${MEM_LIMIT}
    ulimits: { memlock: { soft: -1, hard: -1 }, nofile: 65536 }
    volumes: ['esdata01:/usr/share/elasticsearch/data']
    healthcheck:
      test: ['CMD-SHELL', "curl -s http://localhost:9200 | grep -q 'tagline'"]
      interval: 10s
      timeout: 10s
      retries: 120
  kibana:
    depends_on: { es01: { condition: service_healthy } }
    image: docker.elastic.co/kibana/kibana:${STACK_VERSION}
    ports: ['${KIBANA_PORT}:5601']
    mem_limit: ${MEM_LIMIT}
volumes: { esdata01: { driver: local } }
