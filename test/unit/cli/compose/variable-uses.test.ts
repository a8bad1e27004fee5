import assert from 'node:assert/strict'
import { test } from 'node:test'
import { locateProject } from '../../../../src/cli/compose/locate.js'
import { loadProject } from '../../../../src/cli/compose/project.js'

function findVariables(files: Readonly<Record<string, string>>, environment: Record<string, string> = {}) {
  const readFile = (path: string) => {
    const text = files[path.slice('/shop/'.length)]
    return text === undefined ? undefined : Buffer.from(text)
  }
  const source = locateProject({ workingDirectory: '/shop', files: [], envFiles: [], environment, readFile })
  const { variables } = loadProject({ ...source, profiles: [] })
  return (key: string) => {
    const groups = variables.describe(key)[0]?.groups ?? []
    return groups
      .flatMap(({ origin, envFile, names }) => (envFile ? [] : names.map((name) => `${name} ${origin}`)))
      .sort()
  }
}

const project = (db: string, rest = '') =>
  `services:\n  web: { image: a }\n  db: { image: a, ${db} }\n${rest}`

const uses: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'a command': { 'compose.yaml': project("command: 'x ${PW}'") },
  'an entry without a value': { 'compose.yaml': project('environment: [PW]') },
  'an env_file': { 'compose.yaml': project('env_file: db.env'), 'db.env': 'URL=a:${PW}@db' },
  'a name in an env_file': { 'compose.yaml': project('env_file: db.env'), 'db.env': 'PW' },
  'a config': { 'compose.yaml': project('configs: [c]', "configs: { c: { content: 'a ${PW}' } }") },
  'a base service': {
    'compose.yaml': project('extends: { file: base.yaml, service: base }'),
    'base.yaml': "services: { base: { extends: root }, root: { command: 'x $PW' } }",
  },
  'an included file': {
    'compose.yaml': 'include: [db.yaml]\nservices: { web: { image: a } }',
    'db.yaml': "services: { db: { image: a, command: 'x ${PW}' } }",
  },
}

for (const [place, files] of Object.entries(uses)) {
  test(`a variable in ${place} belongs to its service`, () => {
    const list = (environment = {}) => ['db', 'web'].map(findVariables(files, environment))
    assert.deepEqual(list({ PW: 'x', OTHER: 'y' }), [['PW shell'], []])
    assert.deepEqual(list({ PW: '' }), [['PW none'], []])
    assert.deepEqual(list(), [['PW none'], []])
  })
}

test('a variable in .env counts if the project uses the value that has it', () => {
  const files = { 'compose.yaml': project("command: 'x ${URL}'"), '.env': 'URL=a:${PW}@db\nUNUSED=${OTHER}' }
  assert.deepEqual(findVariables(files, { PW: 'x' })('db'), ['PW shell', 'URL file'])
  assert.deepEqual(findVariables(files)('db'), ['PW none', 'URL file'])
})

test('a variable with a default or an alternative counts too', () => {
  const files = { 'compose.yaml': project("command: 'x ${A:-} ${B-b} ${C:+$D}'") }
  assert.deepEqual(findVariables(files)('db'), ['A none', 'B none', 'C none'])
})

test("a reference within a service's env file is no variable of the project", () => {
  const files = { 'compose.yaml': project('env_file: db.env'), 'db.env': 'PW=x\nURL=a:${PW}@db' }
  assert.deepEqual(findVariables(files)('db'), [])
})
