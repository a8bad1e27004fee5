import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isTrue, locateProject, type ComposeInvocation } from '../../../../src/cli/compose/locate.js'
import { loadProject } from '../../../../src/cli/compose/project.js'
import { DirectoryError } from '../../../../src/compose/project.js'
import { projectOfText } from './stack-of.js'

type Files = Readonly<Record<string, string>>

const service = (name: string, more = '') => `services: { ${name}: { image: busybox, ${more} } }\n`

function load(files: Files, invocation: Partial<ComposeInvocation> = {}, profiles: readonly string[] = []) {
  const readFile = (path: string) => (files[path] === undefined ? undefined : Buffer.from(files[path]))
  const usual = { workingDirectory: '/My.Shop', files: [], envFiles: [], environment: {}, readFile }
  return loadProject({ ...locateProject({ ...usual, ...invocation }), profiles }).model
}

const servicesOf = (...args: Parameters<typeof load>) => Object.keys(load(...args).services).join()

test('the nearest directory with a Compose file is the project, with its override', () => {
  const files = {
    '/compose.yaml': service('far'),
    '/My.Shop/docker-compose.yml': service('a'),
    '/My.Shop/docker-compose.override.yml': service('b'),
  }
  assert.equal(servicesOf(files, { workingDirectory: '/My.Shop/src/lib' }), 'a,b')
  assert.equal(servicesOf(files, { files: ['docker-compose.yml'] }), 'a')
  assert.equal(servicesOf(files, { directory: '..' }), 'far')
  assert.throws(() => load({}), /no compose.yaml, .* here or above; name a file with -f/)
})

test('COMPOSE_FILE selects the files, and the .env beside them is also read', () => {
  const files = {
    '/My.Shop/.env': 'COMPOSE_FILE=sub/a.yml;b.yml\nCOMPOSE_PATH_SEPARATOR=;\nONE=outer',
    '/My.Shop/sub/.env': 'ONE=inner\nTWO=inner',
    '/My.Shop/sub/a.yml': service('a', 'user: $ONE-$TWO'),
    '/My.Shop/b.yml': service('b'),
    '/My.Shop/compose.yaml': service('standard'),
  }
  assert.equal(servicesOf(files), 'a,b')
  assert.equal(load(files).services['a']?.user, 'outer-inner')
  assert.equal(servicesOf(files, { environment: { COMPOSE_FILE: 'b.yml' } }), 'b')
  assert.equal(servicesOf(files, { files: ['b.yml'] }), 'b')
  assert.equal(servicesOf(files, { environment: { COMPOSE_DISABLE_ENV_FILE: '1' } }), 'standard')
})

test('profiles come from the flag, or else the environment, or else the env files', () => {
  const files = {
    '/My.Shop/.env': 'COMPOSE_PROFILES=x, y',
    '/My.Shop/other.env': 'COMPOSE_PROFILES=z',
    '/My.Shop/compose.yaml': ['x', 'y', 'z']
      .map((name) => service(name, `profiles: [${name}]`))
      .join('---\n'),
  }
  assert.equal(servicesOf(files), 'x,y')
  assert.equal(servicesOf(files, { environment: { COMPOSE_ENV_FILES: 'other.env' } }), 'z')
  assert.equal(servicesOf(files, { environment: { COMPOSE_PROFILES: 'y' } }), 'y')
  assert.equal(servicesOf(files, { environment: { COMPOSE_PROFILES: 'y' } }, ['x']), 'x')
})

test('a service with an empty profile runs unless other profiles are chosen', () => {
  const files = {
    '/My.Shop/compose.yaml': `${service('a', "profiles: ['', x]")}---\n${service('b', 'profiles: [y]')}`,
  }
  assert.equal(servicesOf(files), 'a')
  assert.equal(servicesOf(files, { environment: { COMPOSE_PROFILES: 'y' } }), 'b')
})

test('the name comes from the variable, or else the file, or else the directory, and values can use it', () => {
  const text = service('a', 'user: $COMPOSE_PROJECT_NAME')
  const nameOf = (files: Files) => {
    const { name, services } = load(files)
    assert.equal(services['a']?.user, name)
    return name
  }
  const named = { '/My.Shop/compose.yaml': `name: \${NAME:-written}\n${text}` }
  assert.equal(nameOf({ '/My.Shop/compose.yaml': text }), 'myshop')
  assert.equal(nameOf(named), 'written')
  assert.equal(nameOf({ ...named, '/My.Shop/.env': 'COMPOSE_PROJECT_NAME=variable' }), 'variable')
})

test('env files from flags replace the .env, and later ones win', () => {
  const files = {
    '/My.Shop/.env': 'A=standard\nB=standard\nC=standard',
    '/My.Shop/one.env': 'A=one\nB=one',
    '/My.Shop/two.env': 'B=two',
    '/My.Shop/compose.yaml': service('a', 'user: $A-$B-$C'),
  }
  const user = (invocation: Partial<ComposeInvocation>) => load(files, invocation).services['a']?.user
  assert.equal(user({ envFiles: ['one.env', 'two.env'] }), 'one-two-')
  assert.equal(user({ environment: { COMPOSE_ENV_FILES: 'one.env, two.env,' } }), 'one-two-')
})

test('the project directory defaults to the directory of the first file', () => {
  const files = {
    '/My.Shop/.env': 'A=outer',
    '/My.Shop/_-sub_1/.env': 'A=inner',
    '/My.Shop/_-sub_1/a.yml': service('a', 'user: $A'),
  }
  const found = (invocation: Partial<ComposeInvocation>) => {
    const { name, services } = load(files, { files: ['_-sub_1/a.yml'], ...invocation })
    return [name, services['a']?.user]
  }
  assert.deepEqual(found({}), ['sub_1', 'inner'])
  assert.deepEqual(found({ directory: '.' }), ['myshop', 'outer'])
})

test('the last document with a name names the project, and inner underscores stay', () => {
  const text = `name: first\n---\nname: my_shop\n---\n${service('a')}`
  assert.equal(load({ '/My.Shop/compose.yaml': text }).name, 'my_shop')
})

test('a directory named .env is skipped, but a .env that cannot be read is an error', () => {
  const failing = (error: Error) => ({
    files: ['compose.yaml'],
    readFile: (path: string) => {
      if (path.endsWith('.env')) throw error
      return Buffer.from(service('a'))
    },
  })
  assert.equal(servicesOf({}, failing(new DirectoryError('.env'))), 'a')
  assert.throws(() => load({}, failing(new Error('no access'))), /no access/)
})

test('a switch is on only for a whole word that means yes', () => {
  assert.deepEqual(['1', 'T', 'true', 'y', '10', 'not', '', undefined].filter(isTrue), [
    '1',
    'T',
    'true',
    'y',
  ])
})

test('the profile * selects all services, and the others are listed as inactive', () => {
  const text = `${service('a')}---\n${service('b', 'profiles: [x]')}`
  assert.equal(servicesOf({ '/My.Shop/compose.yaml': text }, {}, ['*']), 'a,b')
  assert.deepEqual(Object.keys(projectOfText(text).inactive), ['b'])
})
