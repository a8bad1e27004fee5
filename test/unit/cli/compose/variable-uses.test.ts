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
  return loadProject({ ...source, profiles: [] }).inputs.variables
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
    assert.deepEqual(findVariables(files, { PW: 'x', OTHER: 'y' }).filled, ['PW'])
    const empty = findVariables(files, { PW: '' })
    assert.deepEqual([empty.filled, empty.listUnset('db')], [[], []])
    assert.deepEqual(['db', 'web'].map(findVariables(files).listUnset), [['PW'], []])
  })
}

test('a variable in .env counts if the project uses the value that has it', () => {
  const files = { 'compose.yaml': project("command: 'x ${URL}'"), '.env': 'URL=a:${PW}@db\nUNUSED=${OTHER}' }
  assert.deepEqual(findVariables(files, { PW: 'x' }).filled, ['PW', 'URL'])
  assert.deepEqual(findVariables(files).listUnset('db'), ['PW'])
})

test('a variable is missing if an alternative passes its value on', () => {
  const files = { 'compose.yaml': project("command: 'x ${PW:+--requirepass $PW} ${A+${A}} ${B:+$B2}'") }
  assert.deepEqual(findVariables(files).listUnset('db'), ['PW', 'A'])
})

test('a variable with a default or an alternative is not missing', () => {
  const files = { 'compose.yaml': project("command: 'x ${A:-} ${B-b} ${C:+c}'") }
  assert.deepEqual(findVariables(files).listUnset('db'), [])
})
