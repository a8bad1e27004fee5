services:
  gitlab:
    image: gitlab/gitlab-ce:17.7.0-ce.0
    hostname: gitlab.example.com
    environment:
      GITLAB_OMNIBUS_CONFIG: |
        external_url 'https://gitlab.example.com'
        gitlab_rails['gitlab_shell_ssh_port'] = 2424
    ports: ['80:80', '443:443', '2424:22']
    volumes:
      - '$GITLAB_HOME/config:/etc/gitlab'
      - '$GITLAB_HOME/logs:/var/log/gitlab'
    shm_size: 256m
    configs: [{ source: gitlab, target: /omnibus_config.rb }]
    secrets: [gitlab_root_password]
  runner:
    image: gitlab/gitlab-runner:alpine
    deploy: { mode: replicated, replicas: 4 }
configs: { gitlab: { file: ./gitlab.rb } }
secrets: { gitlab_root_password: { file: ./root_password.txt } }
