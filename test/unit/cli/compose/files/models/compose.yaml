services:
  ollama:
    image: ollama/ollama
    gpus: all
    volumes: [ollama:/root/.ollama]
    tty: true
    pull_policy: always
  webui:
    image: ghcr.io/example/webui:${WEBUI_DOCKER_TAG-main}
    depends_on: [ollama]
    ports: ['${OPEN_WEBUI_PORT-3000}:8080']
    environment: ['OLLAMA_BASE_URL=http://ollama:11434', 'WEBUI_SECRET_KEY=']
    extra_hosts: [host.docker.internal:host-gateway]
    restart: unless-stopped
  trainer:
    image: pytorch/pytorch
    gpus: [{ driver: nvidia, device_ids: ['0', '3'], options: { virtualization: false } }]
    ipc: host
volumes: { ollama: {} }
