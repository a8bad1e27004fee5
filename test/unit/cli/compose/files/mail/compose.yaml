services:
  mail:
    image: ghcr.io/example/mailserver:14
    hostname: mail.example.com
    env_file: mail.env
    ports: ['25:25', '465:465', '587:587', '993:993']
    volumes:
      - ./data/mail/:/var/mail/
      - ./data/state/:/var/mail-state/
      - /etc/localtime:/etc/localtime:ro
    restart: always
    stop_grace_period: 1m
    healthcheck:
      { test: 'ss --listening --ipv4 --tcp | grep --silent :smtp || exit 1', timeout: 3s, retries: 0 }
    cap_add: [NET_ADMIN, SYS_PTRACE]
    logging: { driver: json-file, options: { max-size: 10m, max-file: '3' } }
