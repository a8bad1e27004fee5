import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareSources, type Checkout } from '../../../../src/cli/deploy/compare-sources.js'
import type { StackSource } from '../../../../src/model/objects.js'

const deployedAtMs = 100

/**
 * Compares a command in `/ci/shop` with a deployment from `/home/a/shop`.
 * @param existing the files that exist besides those of the command, all of which are older than the deployment.
 */
function differences(source: Partial<StackSource>, here: Partial<Checkout>, ...existing: readonly string[]) {
  const common = { namesFiles: true, envFiles: [], profiles: [] }
  const { files = ['/ci/shop/compose.yaml'], envFiles = [] } = here
  const all = [...files, ...envFiles.map(({ path }) => path), ...existing]
  const { fileDifferences, envDifferences } = compareSources(
    { ...common, serviceNames: [], directory: '/home/a/shop', files: ['compose.yaml'], ...source },
    deployedAtMs,
    {
      ...common,
      files,
      directory: '/ci/shop',
      repository: undefined,
      words: new Set(['TAG']),
      shellVariables: [],
      createdAtMs: (path) => (all.includes(path) ? deployedAtMs - 1 : undefined),
      ...here,
    },
    (path) => path,
  )
  return [...fileDifferences, ...envDifferences].join()
}

const inShop = (...names: string[]) => ({ files: names.map((name) => `/ci/shop/${name}`) })
const withEnvFile = (path: string, variables = ['TAG']) => ({ envFiles: [{ path, variables }] })

test('a command may add files, but neither replace nor reorder them', () => {
  const source = { files: ['a.yaml', 'b.yaml'] }
  assert.equal(differences(source, inShop('a.yaml', 'new.yaml', 'b.yaml')), '')
  assert.match(differences(source, inShop('a.yaml', 'c.yaml')), /b\.yaml, which this command leaves out/)
  assert.match(differences(source, inShop('b.yaml', 'a.yaml')), /order/)
})

test('the main file may get another default name', () => {
  const source = { files: ['docker-compose.yml'] }
  assert.equal(differences(source, {}), '')
  assert.match(differences(source, {}, '/ci/shop/docker-compose.yml'), /leaves out/)
})

test('an override file must not go missing, and comes in by itself only if it is new', () => {
  const found = { ...inShop('compose.yaml', 'compose.override.yaml'), namesFiles: false }
  const justCreated = { ...found, createdAtMs: () => deployedAtMs + 1 }
  assert.match(differences({ files: ['compose.yaml', 'compose.override.yaml'] }, {}), /leaves out/)
  assert.match(differences({ namesFiles: false }, found), /would add/)
  assert.equal(differences({ namesFiles: false }, justCreated), '')
  assert.match(differences({ namesFiles: true }, justCreated), /would add/)
  assert.equal(differences({}, { ...found, namesFiles: true }), '')
})

test('a new override file does not come in by itself if the stack stores its variables', () => {
  const here = {
    ...inShop('compose.yaml', 'compose.override.yaml'),
    ignoredFile: '/ci/shop/.env',
    createdAtMs: () => deployedAtMs + 1,
  }
  assert.match(differences({ namesFiles: false }, { ...here, namesFiles: false }), /would add/)
  assert.equal(differences({ namesFiles: false }, { ...here, namesFiles: true }), '')
})

test('a file with the same name in another directory of the project is another file', () => {
  const other = '/ci/shop/live/compose.yaml'
  assert.match(differences({ repositoryPath: 'live' }, { repository: '/ci/shop' }, other), /live\/compose/)
  assert.match(differences({ directory: '/ci/shop/live' }, {}, other), /live\/compose/)
  assert.equal(differences({ directory: '/ci/older' }, {}, '/ci/older/compose.yaml'), '')
  assert.equal(differences({ repositoryPath: 'moved' }, { repository: '/ci/shop' }), '')
})

test('a file outside the project may be elsewhere on another machine', () => {
  const source = withEnvFile('../live.env')
  assert.equal(differences(source, withEnvFile('/tmp/tmp.Xy12')), '')
  assert.equal(differences(source, withEnvFile('/home/a/live.env')), '')
  assert.match(differences(source, withEnvFile('/ci/shop/.env')), /leaves out/)
  assert.match(differences(source, withEnvFile('/ci/staging.env'), '/ci/live.env'), /leaves out/)
  assert.match(differences(source, {}, '/home/a/live.env'), /\/home\/a\/live\.env/)
})

test('an env file counts only while the Compose files need a variable from it', () => {
  assert.match(differences(withEnvFile('.env'), {}), /\.env, which/)
  assert.match(differences(withEnvFile('live.env'), withEnvFile('/ci/shop/.env')), /live\.env, which/)
  assert.equal(differences(withEnvFile('.env'), { shellVariables: ['TAG'] }), '')
  assert.equal(differences(withEnvFile('.env', ['NO_LONGER_USED']), {}), '')
})
