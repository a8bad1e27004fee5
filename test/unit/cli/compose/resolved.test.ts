import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { test } from 'node:test'
import { parseDocuments } from '../../../../src/cli/compose/document.js'
import { loadProject } from '../../../../src/cli/compose/project.js'
import type { Environment } from '../../../../src/compose/keys/types.js'
import type { Project } from '../../../../src/compose/project.js'
import {
  cases,
  casesDirectory,
  environment,
  caseProjectDirectory,
  recordingsDirectory,
  type ComposeCase,
} from './cases.js'
import { differences } from './differences.js'
import { readProjectFile } from './project-files.js'
import { projectOfFiles as load, projectOfText, stackOf, type Files } from './stack-of.js'
import { ProjectSize } from '../../../../src/compose/size.js'

for (const one of cases) {
  test(`${one.name} is resolved as Docker Compose does`, () => {
    const recording: unknown = JSON.parse(readFileSync(join(recordingsDirectory, `${one.name}.json`), 'utf8'))
    assert.deepEqual(differences(resolve(one).model, recording), [])
  })
}

test('no unset variable keeps one of these projects from being deployed', () => {
  for (const { model, variables } of cases.map(resolve)) {
    for (const key of Object.keys(model.services)) assert.doesNotThrow(() => variables.checkUnset(key))
  }
})

function resolve({ name, files, envFiles, profiles, projectDirectory }: ComposeCase): Project {
  const absolute = (file: string) => posix.join(caseProjectDirectory, file)
  return loadProject({
    files: files.map(absolute),
    envFiles: envFiles.map(absolute),
    profiles,
    environment,
    ...(projectDirectory === undefined ? {} : { directory: absolute(projectDirectory) }),
    readFile: (path) =>
      readProjectFile(join(casesDirectory, name, posix.relative(caseProjectDirectory, path))),
  })
}

const service = 'services:\n  web:\n    image: busybox\n'

test('an included project reads its own .env, unless the file names another', () => {
  const user = (include: string) =>
    load({
      '/app/compose.yaml': `include: [${include}]`,
      '/app/named.env': 'U=named',
      '/app/sub/.env': 'U=standard',
      '/app/sub/b.yaml': `${service}    user: $U`,
    }).model.services['web']?.user
  assert.deepEqual(['sub/b.yaml', '{ path: sub/b.yaml, env_file: named.env }'].map(user), [
    'standard',
    'named',
  ])
})

const webWith = (keys: string, rest = '', files: Files = {}) =>
  load({ '/app/compose.yaml': `services:\n  web: { image: a, ${keys} }\n${rest}`, ...files }).model.services[
    'web'
  ] ?? {}

test('shared namespaces, links and volumes_from imply dependencies', () => {
  const others = ['b', 'c', 'd'].map((name) => `  ${name}: { image: a }\n`).join('')
  const started = (restart: boolean) => ({ condition: 'service_started', restart, required: true })
  assert.deepEqual(
    webWith('pid: "service:b", ipc: host, links: ["c:x"], volumes_from: ["d:ro", "container:e"]', others)
      .depends_on,
    { b: started(true), c: started(true), d: started(false) },
  )
})

test('an inline Dockerfile gets no default file name', () => {
  assert.equal(webWith('build: { dockerfile_inline: FROM a }').build?.dockerfile, undefined)
})

test('a resource is kept only if a service uses it as that kind', () => {
  const { model } = load({
    '/app/compose.yaml': `${service}    networks: [data]\nnetworks: { data: }\nvolumes: { data: }`,
  })
  assert.deepEqual([Object.keys(model.networks), Object.keys(model.volumes)], [['data'], []])
})

test('only a leading ~/ means the home directory', () => {
  const sources = (environment: Environment) =>
    projectOfText(
      'services: { a: { image: a, volumes: ["~:/a", "~/b:/b", "~c:/c", "./~/d:/d", "/e/../e:/e"] } }',
      environment,
    ).model.services['a']?.volumes?.map(({ source }) => source)
  const others = ['/project/~c', '/project/~/d', '/e/../e']
  assert.deepEqual(sources({ HOME: '/home' }), ['/home', '/home/b', ...others])
  assert.deepEqual(sources({}), ['/project/~', '/project/~/b', ...others])
})

test('only the device of a bind volume is a path of the project', () => {
  const options = (text: string) =>
    load({
      '/app/compose.yaml': `${service}    volumes: ['data:/a']\nvolumes: { data: { driver_opts: ${text} } }`,
    }).model.volumes['data']?.driver_opts
  assert.deepEqual(
    ['{ o: bind, device: a }', '{ o: size=1m, device: tmpfs }', '{ o: bind }', "{ o: bind, device: '' }"].map(
      options,
    ),
    [
      { o: 'bind', device: '/app/a' },
      { o: 'size=1m', device: 'tmpfs' },
      { o: 'bind' },
      { o: 'bind', device: '' },
    ],
  )
})

test('a list in a single file loses its duplicates', () => {
  assert.deepEqual(webWith('dns: [a, b, a]').dns, ['a', 'b'])
})

test('an address of an extra host loses its brackets', () => {
  assert.deepEqual(webWith('extra_hosts: ["a:[::1]", "b=::1"]').extra_hosts, ['a=::1', 'b=::1'])
})

test("an env file sees the project's variables before those of the service", () => {
  const files = { '/app/.env': 'A=project', '/app/a.env': 'C=$A-$B' }
  assert.deepEqual(webWith('env_file: a.env, environment: [A=own, B=own]', '', files).environment, {
    A: 'own',
    B: 'own',
    C: 'project-own',
  })
})

test('YAML has octal numbers, merges and resets, and a file may be empty', () => {
  const trees = (text: string) => parseDocuments('a.yaml', text, new ProjectSize()).map(({ tree }) => tree)
  assert.deepEqual(trees('a: [010, 10, 1010, 010x, true, ~]'), [{ a: [8, 10, 1010, '010x', true, null] }])
  assert.deepEqual(trees('a: [x, !reset y]\nb: { c }'), [{ a: ['x'], b: { c: null } }])
  assert.deepEqual(trees('<<: [{ a: 1, b: 1, c: 1 }, { a: 2, d: 2 }]\nb: 3\nc: !reset'), [
    { a: 1, b: 3, d: 2 },
  ])
  assert.deepEqual(trees('# nothing'), [])
})

test('values that a variable or YAML gives another type get the type of their key', () => {
  const { model } = load({
    '/app/compose.yaml': `${service}    env_file: [{ path: absent.env, required: '\${REQUIRED:-false}' }]
    volumes: [{ type: bind, source: a, target: /a, bind: { create_host_path: 'true' } }]
    secrets: [key]
secrets: { key: { driver: vault, driver_opts: { version: 2 } } }`,
  })
  assert.deepEqual(model.services['web']?.volumes?.[0]?.bind, { create_host_path: true })
  assert.deepEqual(model.secrets['key']?.driver_opts, { version: '2' })
})

test('a service with an empty network_mode joins the default network', () => {
  const { network_mode: mode, networks } = webWith('network_mode: "${MODE:-}"')
  assert.deepEqual([mode, networks], [undefined, { default: null }])
})

const overridden = (base: string, override: string, anchors = '') =>
  webWith(base, `---\n${anchors}\nservices: { web: { ${override} } }`, { '/app/.env': 'PASSWORD=prod' })

test('long numbers keep their digits, with a warning where Compose changes them', () => {
  const { model, warnings } = projectOfText(
    `${service}    environment: { A: 1234567890123456789, B: 123456789012345678901234, C: 2024-01-02 }`,
  )
  assert.deepEqual(model.services['web']?.environment, {
    A: '1234567890123456789',
    B: '123456789012345678901234',
    C: '2024-01-02',
  })
  assert.deepEqual(
    warnings.map((text) => /:4: .*\.(\w): Skep keeps/.exec(text)?.[1]),
    ['B', 'C'],
  )
})

test("an override's variable without a value comes from the environment", () => {
  assert.deepEqual(overridden('environment: { PASSWORD: dev }', 'environment: [PASSWORD]').environment, {
    PASSWORD: 'prod',
  })
})

test('an alias of !reset closes a port', () => {
  assert.equal(overridden('ports: [80]', 'ports: *closed', 'x-a: &closed !reset []').ports, undefined)
})

test('an override may be partial, but the merged project may not', () => {
  const soft = 'ulimits: { nofile: { soft: 2 } }'
  assert.deepEqual(overridden('ulimits: { nofile: { soft: 1, hard: 9 } }', soft).ulimits, {
    nofile: { soft: 2, hard: 9 },
  })
  assert.throws(() => overridden('', soft), /compose.yaml:5: services.web.ulimits.nofile: /)
})

test('durations have days, and sizes need no leading zero', () => {
  const { healthcheck, mem_limit: limit } = webWith('healthcheck: { interval: 1d }, mem_limit: .5g')
  assert.deepEqual([healthcheck?.interval, limit], ['24h0m0s', String(2 ** 29)])
})

test('alias bombs are refused', () => {
  const bomb = (first: string, wrap: (list: string) => string, levels = 12) =>
    Array.from(
      { length: levels },
      (_, at) => `x-${at}: &a${at} ${at === 0 ? first : wrap(`[${`*a${at - 1}, `.repeat(9)}]`)}\n`,
    ).join('')
  for (const text of [
    bomb('a', String),
    bomb('{}', (list) => `{ <<: ${list} }`),
    bomb('a'.repeat(1e5), String, 5),
  ])
    assert.throws(() => projectOfText(text + service), /the project expands beyond the limit of/)
})

test('names that every object inherits are like any other', () => {
  const file = `services:
  NAME:
    image: a
    environment: { NAME: $NAME }
    env_file: .env
    labels: [NAME=a]
    sysctls: { NAME: 1 }
    extra_hosts: { NAME: 10.0.0.1 }
    logging: { driver: a, options: { NAME: a } }
    deploy: { labels: { NAME: a }, restart_policy: { condition: NAME } }
    networks: { NAME: { aliases: [b], driver_opts: { NAME: a } } }
    volumes: ['NAME:/a']
    secrets: [NAME]
  web: { extends: NAME, depends_on: [NAME], links: ['NAME:c'], volumes_from: [NAME] }
networks: { NAME: { driver_opts: { com.docker.network.bridge.NAME: 'false' } } }
volumes: { NAME: { labels: { NAME: a } } }
secrets: { NAME: { environment: NAME } }`
  const stackWith = (name: string) => {
    const text = (path: string) => (path.endsWith('.env') ? 'NAME=set' : `${service}---\n${file}`)
    const stack = stackOf((path) => Buffer.from(text(path).replaceAll('NAME', name)))
    return JSON.stringify(stack)
  }
  for (const name of ['constructor', '__proto__', 'toString'])
    assert.equal(stackWith(name), stackWith(name.replace('r', 'rq')).replaceAll('rq', 'r'))
})
