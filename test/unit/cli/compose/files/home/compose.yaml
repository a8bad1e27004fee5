services:
  homeassistant:
    container_name: homeassistant
    image: 'ghcr.io/home-assistant/home-assistant:stable'
    volumes: [/PATH_TO_YOUR_CONFIG:/config, /run/dbus:/run/dbus:ro]
    restart: unless-stopped
    privileged: true
    network_mode: host
    environment: { TZ: Europe/Amsterdam }
  mosquitto:
    image: eclipse-mosquitto:2
    ports: [1883:1883, '9001:9001/TCP']
    configs: [{ source: mosquitto, target: /mosquitto/config/mosquitto.conf, mode: 0o444 }]
    ulimits: { nofile: 1024 }
  zigbee:
    image: koenkk/zigbee2mqtt
    devices: ['/dev/serial/by-id/usb-adapter:/dev/ttyACM0']
    group_add: [dialout]
    user: 1000:1000
configs:
  mosquitto:
    content: |-
      listener 1883
      allow_anonymous true
