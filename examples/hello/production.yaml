# Adds HTTPS and a daily backup to compose.yaml. docs/tutorial.md deploys both files.
services:
  proxy:
    ports: !reset []
    deploy:
      labels:
        skep.http: ${DOMAIN:?set DOMAIN to the name of the site}:80

  db:
    deploy:
      labels:
        skep.backup: '@daily'
        skep.backup.mode: stop
