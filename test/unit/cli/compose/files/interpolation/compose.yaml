name: inter${UNSET-}polation
services:
  a:
    image: 'busybox:${TAG}'
    environment:
      PLAIN: $TAG
      BRACED: a${TAG}b$TAG-c
      EMPTY_DEFAULT: ${EMPTY:-soft}/${EMPTY-hard}
      UNSET_DEFAULT: ${UNSET:-soft}/${UNSET-hard}
      NESTED: ${UNSET:-${TAG:+${EMPTY:-deep}}}
      NESTED_REST: ${UNSET:-${ALSO_UNSET:-x}}-${TAG}
      ALTERNATIVE: '[${TAG:+set}] [${EMPTY:+set}] [${EMPTY+set}] [${UNSET+set}]'
      REQUIRED: ${TAG:?must be there} ${EMPTY?may be empty}
      ESCAPED: $$TAG $${TAG} $$$$
      URL: ${URL:-postgres://user:pass@host:5432/db?sslmode=off}
      MISSING: '[${UNSET}]'
      SPACES: ${UNSET:-one two  three}
      DASHES: ${UNSET-a-b:-c}
      LOWER: ${lower_case}${_X:-_}
    read_only: ${FLAG}
    privileged: '${UNSET:-false}'
    cpus: '${CPUS}'
    ports: ['${PORT:-80}${UNSET}:80']
    deploy: { replicas: '${COUNT}' }
