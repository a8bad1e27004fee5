import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { test } from 'node:test'
import { parseDocuments } from '../../../../src/cli/compose/document.js'
import type { Environment } from '../../../../src/cli/compose/env-file.js'
import { loadProject } from '../../../../src/cli/compose/project.js'
import {
  cases,
  casesFolder,
  environment,
  projectFolder,
  recordingsFolder,
  type ComposeCase,
} from './cases.js'
import { differences } from './differences.js'
import { readProjectFile } from './project-files.js'
import { projectOfFiles as load, projectOfText, type Files } from './stack-of.js'

for (const one of cases) {
  test(`${one.name} is resolved as Docker Compose does`, () => {
    const recording: unknown = JSON.parse(readFileSync(join(recordingsFolder, `${one.name}.json`), 'utf8'))
    assert.deepEqual(differences(resolve(one), recording), [])
  })
}

function resolve({ name, files, envFiles, profiles, projectDirectory }: ComposeCase): unknown {
  const absolute = (file: string) => posix.join(projectFolder, file)
  return loadProject({
    files: files.map(absolute),
    envFiles: envFiles.map(absolute),
    profiles,
    environment,
    ...(projectDirectory === undefined ? {} : { directory: absolute(projectDirectory) }),
    readFile: (path) => readProjectFile(join(casesFolder, name, posix.relative(projectFolder, path))),
  }).model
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

test('only a leading ~/ means the home folder', () => {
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
  const trees = (text: string) => parseDocuments('a.yaml', text).map(({ tree }) => tree)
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
