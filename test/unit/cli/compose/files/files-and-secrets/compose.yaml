services:
  a:
    image: busybox
    secrets: [from-file, { source: from-environment, target: /etc/token, mode: '0444' }, outside]
    configs:
      - from-content
      - source: from-environment
        target: /etc/app.conf
secrets:
  from-file: { file: ./secret.txt, labels: { a: b } }
  from-environment: { environment: TOKEN }
  outside: { external: true, name: other_stack_secret }
  old-outside: { external: { name: old } }
configs:
  from-content:
    content: |
      listen ${PORT:-80}
      literal $$HOME
  from-environment: { environment: TOKEN }
  from-file: { file: ../app.conf, template_driver: golang }
  outside: { external: true }
