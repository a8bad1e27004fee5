// The rule of docs/environment.md, for sources that `e2e/deploy/variable-origins` does not have.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Team } from '../../../lib/compose/variable-team.js'

const image = 'app:1'
const optional = (path: string) => ({ path, required: false })

test('an optional or empty env file takes no variables with it, but a deleted line does', async () => {
  const team = new Team()
  const web = { image, env_file: [optional('a.env'), optional('never.env')] }
  await team.deploy({ web, files: { 'a.env': 'A=1\nB=2' } })
  for (const files of [{}, { 'a.env': '\n' }])
    await assert.rejects(team.deploy({ web, files }), /would lose the variables A, B,/)
  await assert.rejects(team.deploy({ web, files: { 'a.env': 'A=1\nB=' } }), /would lose the variable B,/)
  await team.deploy({ web, files: { 'a.env': 'A=1' } })
  assert.deepEqual(team.environment, { A: '1' })
  await team.deploy({ web: { image } })
  assert.deepEqual(team.environment, {})
})

test('the record outlasts the removal of its stack', async () => {
  const team = new Team()
  const web = { image, env_file: [optional('a.env')], environment: { PW: '${PW:-admin}' } }
  await team.deploy({ web, files: { 'a.env': 'A=1' }, shell: { PW: 'x' } })
  await team.control.removeStack({ name: 'shop', dryRun: false, withVolumes: false })
  await assert.rejects(team.deploy({ web }), /would lose the variable PW,.*would lose the variable A,/)
})

test("a colleague's optional env file neither replaces nor extends the stored variables", async () => {
  const team = new Team()
  const web = { image, env_file: ['.env', optional('.env.local')] }
  await team.set({ KEY: 'production' })
  await team.deploy({ web })
  await assert.rejects(team.deploy({ web, files: { '.env.local': 'KEY=dev' } }), /stores the variable KEY,/)
  const files = { '.env.local': 'DEBUG=1' }
  await assert.rejects(team.deploy({ web, files }), /would get the variable DEBUG .*move that file away/)
  await team.deploy({ web })
  await team.deploy({ web, files, changeVariable: ['DEBUG'] })
  await team.deploy({ web, files })
  assert.deepEqual(team.environment, { DEBUG: '1', KEY: 'production' })
})

test("a service's own env file may have its own value, but not an outdated copy of the stored one", async () => {
  const team = new Team()
  const clone = { web: { image, env_file: 'web.env' }, files: { 'web.env': 'PORT=80\nKEY=first' } }
  await team.set({ PORT: '5432', KEY: 'first' })
  await team.deploy(clone)
  await team.deploy(clone)
  await team.set({ KEY: 'second' })
  await assert.rejects(team.deploy(clone), /stores the variable KEY,/)
})

test('a new variable that only .env has must be stored, or its file be named', async () => {
  const team = new Team()
  const clone = { web: { image, environment: { PW: '${PW:-admin}' } }, files: { '.env': 'PW=x\nKEY=dev' } }
  await team.set({ KEY: 'production' })
  await assert.rejects(team.deploy(clone), /does not read the variable PW from .env/)
  await team.deploy({ ...clone, envFiles: ['.env'] })
  assert.deepEqual(team.environment, { PW: 'x' })
})

test('a stored variable may refer to one of the shell', async () => {
  const team = new Team()
  const set = { RELEASE: 'v${TAG:-0}' }
  await team.control.changeVariables({ stack: 'shop', set, templates: ['RELEASE'], remove: [] })
  const web = { image, env_file: '.env' }
  await team.deploy({ web, shell: { TAG: '7' } })
  assert.deepEqual(team.environment, { RELEASE: 'v7' })
  await assert.rejects(team.deploy({ web }), /would lose the variable TAG,/)
})

test('a slow deployment does not undo a rotation', async () => {
  const team = new Team()
  const clone = { web: { image, env_file: '.env' } }
  await team.set({ PW: 'old' })
  const slow = team.load(clone)
  await team.set({ PW: 'new' })
  await assert.rejects(team.apply(slow), /somebody has changed the variable PW .*: deploy again/)
  await team.deploy(clone)
  assert.deepEqual(team.environment, { PW: 'new' })
})

test('a model cannot put another password into a URL by accident', async () => {
  const team = new Team()
  const withPassword = (password: string) => ({ image, environment: { URL: `db://app:${password}@db` } })
  await team.set({ PW: 'production', OTHER: 'secondary' })
  await team.deploy({ web: withPassword('${PW}') })
  await team.send(withPassword('production'))
  await assert.rejects(team.send(withPassword('dev')), /stores the variable PW,/)
  await team.send(withPassword('${OTHER}'))
  await team.send({ image })
})

test('a rollback recognizes a value after many changes, and a short one under another name', async () => {
  const team = new Team()
  const release = (image: string) => ({
    web: { image, environment: { POOL: '${WORKERS}', API: 'at ${HOST}' } },
  })
  await team.set({ WORKERS: '2', HOST: 'first.example' })
  await team.deploy(release('app:1'))
  for (let number = 0; number <= 12; number++) await team.set({ WORKERS: '4', HOST: `${number}.example` })
  await team.deploy(release('app:2'))
  await team.rollBack()
  assert.deepEqual(team.environment, { API: 'at 12.example', POOL: '4' })
})

test('a stack without recorded origins loses no variable', async () => {
  const team = new Team()
  await team.deployWithoutOrigins({ image, environment: { A: '1', B: '2', PW: 'x' } }, ['ADMIN_PW'])
  await team.set({ A: '1' })
  const web = { image, env_file: '.env', environment: { PW: '${ADMIN_PW:-admin}' } }
  await assert.rejects(team.deploy({ web }), /would lose the variables ADMIN_PW, B,/)
  await team.set({ B: '2', ADMIN_PW: 'x' })
  await team.deploy({ web, files: { '.env': 'DEBUG=1' } })
  assert.deepEqual(team.environment, { A: '1', ADMIN_PW: 'x', B: '2', PW: 'x' })
})

test('a stack without recorded origins does not fall back to a stored value that .env has overridden', async () => {
  const team = new Team()
  await team.set({ PW: 'outdated' })
  await team.deployWithoutOrigins({ image, environment: { URL: 'db://app:current@db' } }, ['PW'])
  const clone = { web: { image, environment: { URL: 'db://app:${PW}@db' } }, files: { '.env': 'PW=current' } }
  await assert.rejects(team.deploy(clone), /runs with a local value for the variable PW.*store the right one/)
  await team.set({ PW: 'current' })
  await team.deploy(clone)
  assert.deepEqual(team.environment, { URL: 'db://app:current@db' })
})

test('an untracked env file changes values only from a checkout that has deployed the current ones', async () => {
  const team = new Team()
  const deploy = (owner: string, text: string, changeVariable: readonly string[] = []) =>
    team.deploy({ web: { image, env_file: 'prod.env' }, files: { 'prod.env': text }, owner, changeVariable })
  await team.set({ KEY: 'production' })
  await deploy('ann', 'STRIPE=live\nMAIL=a')
  await assert.rejects(deploy('bob', 'STRIPE=test\nDEBUG=1'), /change the variables DEBUG, MAIL, STRIPE from/)
  await deploy('bob', 'STRIPE=live\nMAIL=a')
  await deploy('ann', 'STRIPE=rotated')
  await assert.rejects(deploy('bob', 'STRIPE=live\nMAIL=a'), /change the variables MAIL, STRIPE from/)
  await deploy('bob', 'STRIPE=new', ['STRIPE'])
  await assert.rejects(deploy('ann', 'STRIPE=rotated'), /change the variable STRIPE from/)
  assert.deepEqual(team.environment, { STRIPE: 'new' })
})

test("another checkout's env file may follow a stored password, but not uncover the value of an earlier file", async () => {
  const team = new Team()
  const web = { image, env_file: ['base.env', 'prod.env'] }
  const files = { 'base.env': 'MODE=test', 'prod.env': 'MODE=live\nURL=db://${PW}@db' }
  await team.set({ PW: 'first' })
  await team.deploy({ web, files, owner: 'ann' })
  await team.set({ PW: 'second' })
  await team.deploy({ web, files, owner: 'bob' })
  const lacking = { ...files, 'prod.env': 'URL=db://${PW}@db' }
  await assert.rejects(team.deploy({ web, files: lacking, owner: 'eve' }), /change the variable MODE from/)
  assert.deepEqual(team.environment, { MODE: 'live', URL: 'db://second@db' })
})

test('an error about a value does not print a stored one', async () => {
  const team = new Team()
  const services = [
    { ports: ['${V}'] },
    { ports: ['${V}:80:80'] },
    { mem_limit: '${V}' },
    { volumes: ['/data:${V}'] },
    { volumes: ['${V}:/data'] },
    { stop_grace_period: '${V}' },
  ]
  for (const V of ['Sesame-0pen', 'sesame']) {
    await team.set({ V })
    const isHidden = ({ message }: Error) => message.includes('(hidden)') && !/sesame/i.test(message)
    for (const service of services) {
      await assert.rejects(team.deploy({ web: { image, ...service } }), isHidden)
      await assert.rejects(team.send({ image, ...service }), isHidden)
    }
  }
  await team.set({ V: '/data:Sesame-0pen' })
  await assert.rejects(team.deploy({ web: { image, volumes: ['${V}'] } }), /: \(hidden\) is not/)
})
