import assert from 'node:assert/strict'
import { test } from 'node:test'
import { projectOfFiles as load } from './stack-of.js'

const service = 'services:\n  web:\n    image: busybox\n'

const wrong: readonly (readonly [what: string, text: string, message: string])[] = [
  [
    'text that is no YAML',
    'services: {',
    '/app/compose.yaml:1: Flow map in block collection must be sufficiently indented and end with a }',
  ],
  [
    'a key that is written twice',
    `${service}    user: a\n    user: b`,
    '/app/compose.yaml:5: Map keys must be unique',
  ],
  ['an unknown key', `${service}    imagee: x`, '/app/compose.yaml:4: services.web.imagee: unknown key'],
  [
    'a value of the wrong type',
    `${service}    labels: 1`,
    '/app/compose.yaml:4: services.web.labels: must be mapping or list',
  ],
  [
    'a list item of the wrong type',
    `${service}    cap_add:\n      - a\n      - 1`,
    '/app/compose.yaml:6: services.web.cap_add.1: must be string',
  ],
  [
    'a variable that must be set',
    `${service}    user: \${U:?who runs it}`,
    '/app/compose.yaml:4: services.web.user: variable U must be set: who runs it',
  ],
  [
    'a dollar sign that is not escaped',
    `${service}    user: "5\${"`,
    '/app/compose.yaml:4: services.web.user: invalid use of $; write $$ for a dollar sign',
  ],
  [
    'a port that is none',
    `${service}    ports: [a:80]`,
    '/app/compose.yaml:4: services.web.ports: invalid port "a:80"',
  ],
  [
    'a duration without a unit',
    `${service}    healthcheck:\n      interval: '5'`,
    '/app/compose.yaml:5: services.web.healthcheck.interval: time: missing unit in duration "5"',
  ],
  [
    'a service without an image',
    'services:\n  web: {}',
    '/app/compose.yaml:2: services.web: has neither an image nor a build',
  ],
  [
    'a network that is not declared',
    `${service}    networks: [back]`,
    '/app/compose.yaml:4: services.web.networks: networks has no back',
  ],
  [
    'a service that does not exist',
    `${service}    depends_on: [db]`,
    '/app/compose.yaml:4: services.web.depends_on: service db does not exist',
  ],
  [
    'services that depend on each other',
    `${service}    depends_on: [db]\n  db: { image: a, links: [web] }`,
    '/app/compose.yaml:4: services.web.depends_on: services depend on each other: web -> db -> web',
  ],
  [
    'a service of another profile',
    `${service}    depends_on: [db]\n  db: {image: a, profiles: [b]}`,
    '/app/compose.yaml:4: services.web.depends_on: service db belongs to a profile that is not active',
  ],
  [
    'a file that is not there',
    `${service}    env_file: a.env`,
    '/app/compose.yaml:4: services.web.env_file: cannot find /app/a.env',
  ],
  [
    'services that extend each other',
    'services:\n  a:\n    extends: b\n  b:\n    extends: a',
    '/app/compose.yaml:3: services.a.extends: services extend each other in a cycle',
  ],
  [
    'a file that includes itself',
    `include:\n  - compose.yaml\n${service}`,
    '/app/compose.yaml:2: include.0: includes itself: /app/compose.yaml → /app/compose.yaml',
  ],
  [
    'an alias to what is around it',
    `${service}    labels: &a\n      b: *a`,
    '/app/compose.yaml:5: services.web.labels.b: alias *a refers to an anchor that does not exist, or to itself',
  ],
  [
    'a merge of an anchor that does not exist',
    `${service}    <<: *defaults`,
    '/app/compose.yaml:4: services.web: alias *defaults refers to an anchor that does not exist, or to itself',
  ],
  [
    'a merge of what is around it',
    `${service}    labels: &a\n      <<: *a`,
    '/app/compose.yaml:5: services.web.labels: alias *a refers to an anchor that does not exist, or to itself',
  ],
  ['a list instead of a mapping', '- a', '/app/compose.yaml:1: must be a mapping'],
  ['a file without services', 'services: {}', '/app/compose.yaml:1: services: no service is left to deploy'],
  ['an unknown key with special characters', `${service}a/b~c: 1`, '/app/compose.yaml:4: a/b~c: unknown key'],
  [
    'the first of two wrong values',
    `${service}    user: []\n    dns_opt: 1`,
    '/app/compose.yaml:5: services.web.dns_opt: must be list',
  ],
  [
    'a value that the schema does not list',
    `${service}    cgroup: other`,
    '/app/compose.yaml:4: services.web.cgroup: must be host or private',
  ],
  [
    'a port without its target',
    `${service}    ports: [{ published: 80 }]`,
    '/app/compose.yaml:4: services.web.ports.0: must have target',
  ],
  [
    'a size that is none',
    `${service}    shm_size: big`,
    '/app/compose.yaml:4: services.web.shm_size: invalid size "big": write it as 512m or 2g',
  ],
  [
    'a host without an address',
    `${service}    extra_hosts: [db]`,
    '/app/compose.yaml:4: services.web.extra_hosts: invalid host "db": write NAME=ADDRESS',
  ],
  [
    'a host without a name',
    `${service}    extra_hosts: ['=db:1']`,
    '/app/compose.yaml:4: services.web.extra_hosts: invalid host "=db:1": write NAME=ADDRESS',
  ],
  [
    'a base service that does not exist',
    `${service}    extends: db`,
    '/app/compose.yaml:4: services.web.extends: /app/compose.yaml has no service db',
  ],
  [
    'an optional dependency that does not exist',
    `${service}    depends_on: { db: { condition: service_started, required: false } }`,
    '/app/compose.yaml:4: services.web.depends_on: service db does not exist',
  ],
  [
    'a secret without a source',
    `${service}secrets: { key: {} }`,
    '/app/compose.yaml:4: secrets.key: needs one of file, environment and content',
  ],
  [
    'a config with two sources',
    `${service}configs: { ini: { file: a, content: b } }`,
    '/app/compose.yaml:4: configs.ini: needs one of file, environment and content',
  ],
]

for (const [what, text, message] of wrong) {
  test(`${what} is refused with file, line and key`, () => {
    assert.throws(() => load({ '/app/compose.yaml': text }), { message })
  })
}

test('an error in another file names that file', () => {
  const files = {
    '/app/compose.yaml': 'services: {web: {extends: {file: common/base.yaml, service: base}}}',
    '/app/common/base.yaml': 'services:\n  base:\n    image: a\n    networks: [missing]',
  }
  assert.throws(() => load(files), {
    message: '/app/common/base.yaml:4: services.web.networks: networks has no missing',
  })
})

test('a variable named like a built-in JavaScript property is unset', () => {
  const { model } = load({ '/app/compose.yaml': `${service}    environment: [constructor, "A=$toString"]` })
  assert.deepEqual(model.services['web']?.environment, { constructor: null, A: '' })
})

test('a variable that is not set is empty, with a warning', () => {
  const { model, warnings } = load({ '/app/compose.yaml': `${service}    user: "\${WHO}\${WHO}"` })
  assert.equal(model.services['web']?.user, '')
  assert.deepEqual(warnings, ['variable WHO is not set: /app/compose.yaml gets an empty text in its place'])
})

test('a missing file is reported, and so is a wrong project name, with its line', () => {
  assert.throws(() => load({}), { message: 'cannot find /app/compose.yaml' })
  assert.throws(() => load({ '/app/compose.yaml': `${service}name: \${N:?}` }), {
    message: '/app/compose.yaml:4: name: variable N must be set',
  })
  const include = `${service}include: [{ path: b.yaml, env_file: b.env }]`
  assert.throws(() => load({ '/app/compose.yaml': include }), /cannot find \/app\/b.env/)
  assert.throws(() => load({ '/app/compose.yaml': include, '/app/b.env': '?' }), /b.env:1: cannot read/)
})

test('an error in an extended service names its own line, not that of a service with a similar name', () => {
  const files = {
    '/app/compose.yaml':
      'services:\n  web: { extends: { file: base.yaml, service: db } }\n  web2: { image: a }',
    '/app/base.yaml': 'services:\n  db: { image: a }\n  db2: { image: a, user: b }',
  }
  const { positions } = load(files)
  assert.deepEqual(positions.at(['services', 'web', 'image']), { file: '/app/base.yaml', line: 2 })
  assert.deepEqual(positions.at(['services', 'web2', 'user']), { file: '/app/compose.yaml', line: 3 })
})

test('files that include each other are refused with the whole chain', () => {
  const files = { '/app/compose.yaml': 'include: [b.yaml]', '/app/b.yaml': 'include: [compose.yaml]' }
  assert.throws(() => load(files), {
    message: '/app/b.yaml:1: include.0: includes itself: /app/compose.yaml → /app/b.yaml → /app/compose.yaml',
  })
})

test('a warning names a size that Compose drops', () => {
  const warningsOf = (size: string) =>
    load({ '/app/compose.yaml': `${service}    shm_size: ${size}` }).warnings
  for (const size of ['2.0', '1e3']) assert.match(warningsOf(size).join(), /shm_size: .* unlike Compose/)
  for (const size of ['2', '2.0g', '"2.0"']) assert.deepEqual(warningsOf(size), [])
})

test('a warning names a `!reset` that Compose ignores', () => {
  const warningsOf = (...environments: readonly string[]) => {
    const documents = [...environments, '{ A: !reset }'].map((one) => `${service}    environment: ${one}`)
    return load({ '/app/compose.yaml': documents.join('\n---\n') }).warnings.join()
  }
  assert.equal(warningsOf('{ A: a }'), '')
  assert.match(warningsOf('[A=a]'), /environment.A: .* in a list/)
  assert.match(warningsOf('{ A: a }', '{ B: b }'), /environment.A: .* after a merge/)
})
