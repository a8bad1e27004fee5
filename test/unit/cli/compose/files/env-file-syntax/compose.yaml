services:
  a:
    image: busybox
    env_file:
      - first.env
      - path: second.env
      - { path: raw.env, format: raw }
      - { path: missing.env, required: false }
    environment:
      - FROM_SHELL
      - NOWHERE
      - OVERRIDDEN=by environment
      - EMPTY=
