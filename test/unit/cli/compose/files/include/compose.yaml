include:
  - infra/compose.yaml
  - path: [team/compose.yaml, team/override.yaml]
    project_directory: team
    env_file: team/prod.env
services:
  web:
    image: example/web:${TAG:-latest}
    depends_on: [db, api]
    environment: { TAG: '${TAG:-outer}' }
volumes: { own }
