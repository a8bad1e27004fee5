services:
  a:
    image: busybox
    command: sh -c 'echo "two words"' --flag=a\ b ""
    entrypoint: ['/bin/x', '-y']
    dns: 1.1.1.1
    dns_search: example.com
    tmpfs: /run
    label_file: labels.env
    labels: [one=1, two, three=a=b]
    annotations: [com.example.note=yes]
    sysctls: [net.core.somaxconn=1024]
    extra_hosts: ['one:10.0.0.1', 'two=::1', 'three:[2001:db8::1]', 'one=10.0.0.2']
    networks: [front]
    devices: ['/dev/a', '/dev/b:/dev/c', '/dev/d:/dev/e:r']
    ulimits: { nproc: 100 }
    healthcheck: { test: curl -f localhost }
    secrets: [token]
    configs: [conf]
    depends_on: [b]
  b:
    {
      image: busybox,
      command: [],
      entrypoint: '',
      dns: [8.8.8.8, 9.9.9.9],
      cap_add: [ALL],
      cap_drop: [NET_ADMIN, NET_ADMIN],
    }
networks: { front }
secrets: { token: { environment: TOKEN } }
configs: { conf: { content: "a: ${TOKEN}\n" } }
