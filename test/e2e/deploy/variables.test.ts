import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { addUser, callAs, callAsRoot, ok } from '../../lib/cluster/users.js'
import { eventually } from '../../lib/eventually.js'

const compose = `name: shop
services:
  web:
    image: app:1
    env_file: .env
    environment: { URL: 'db://app:\${PASSWORD:?}@db' }
    deploy: { update_config: { monitor: 1ms } }
`

test("a stack's stored variables", async (t) => {
  const skepd = await Skepd.start({ engine: 'simulated' })
  const directory = mkdtempSync(join(tmpdir(), 'skep-variables-'))
  t.after(() => skepd.stop())
  t.after(() => rmSync(directory, { recursive: true }))
  const admin = callAsRoot(skepd)
  await ok(admin, 'POST', '/swarm/init', { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' })
  const dotEnv = join(directory, '.env')
  writeFileSync(join(directory, 'compose.yaml'), compose)
  const run = async (args: string[], env = {}) => {
    const { code, stdout, stderr } = await skep({ skepd }, ['--project-directory', directory, ...args], env)
    assert.ok(code === 0 || code === 10, stdout + stderr)
    return stdout
  }
  const getEnv = async (name: string) =>
    (await ok<{ Spec: ServiceSpec }>(admin, 'GET', `/services/${name}`)).Spec.TaskTemplate?.ContainerSpec?.Env

  await t.test('a fresh clone deploys what the laptop with .env has deployed', async () => {
    writeFileSync(dotEnv, 'PASSWORD=\'hunter$2\'\r\nCERT="one\\ntwo"\r\n')
    await run(['deploy'])
    await run(['env', 'import', dotEnv])
    rmSync(dotEnv)
    const plan = await run(['deploy', '--dry-run'])
    assert.match(plan, /^= +service +shop_web$/m)
    assert.deepEqual(await getEnv('shop_web'), [
      'CERT=one\ntwo',
      'PASSWORD=hunter$2',
      'URL=db://app:hunter$2@db',
    ])
  })

  await t.test('no file of the manager has a stored value in plain text', async () => {
    // This stack has no container, whose environment its node would keep.
    await run(['-p', 'idle', 'env', 'set', 'KEY=open-sesame'])
    const entries = readdirSync(skepd.dataRoot, { recursive: true, withFileTypes: true })
    const files = entries.filter((entry) => entry.isFile())
    assert.ok(files.length > 0)
    for (const { parentPath, name } of files)
      assert.ok(!readFileSync(join(parentPath, name)).includes('open-sesame'), name)
    await run(['-p', 'idle', 'env', 'rm', 'KEY'])
    assert.doesNotMatch(await run(['-p', 'idle', 'env', 'ls']), /KEY/)
  })

  await t.test('the API fills them into a model, and shows each user only its part', async () => {
    const port = await reservePort()
    await run(['label', `skep.access.listen=:${port}`])
    const callAsNew = async (role: 'deploy' | 'view', stack: string) =>
      callAs(await addUser(skepd, role, role, [stack]), { host: '127.0.0.1', port })
    const [deployer, viewer] = [await callAsNew('deploy', 'blog'), await callAsNew('view', 'shop')]
    const path = (stack: string) => `/skep/v1/stacks/${stack}/variables`
    const set = { A: 'a$b', B: 'b' }
    await eventually('the port for users', () => ok(deployer, 'GET', '/skep/v1/whoami'))
    assert.equal((await deployer('POST', path('blog'), { set })).status, 204)
    const web = { image: 'app:1', environment: { X: '${A} $$A ${C:-c}', B: null }, secrets: ['key'] }
    await ok(deployer, 'POST', '/skep/v1/stacks/blog', {
      services: { web },
      secrets: { key: { environment: 'A' } },
    })
    assert.deepEqual(await getEnv('blog_web'), ['B=b', 'X=a$b $A c'])

    assert.equal((await deployer('GET', path('shop'))).status, 404)
    for (const user of [deployer, viewer])
      assert.equal((await user('POST', path('shop'), { set })).status, 403)
    const { variables } = await ok<{ variables: { name: string; value?: string }[] }>(
      viewer,
      'GET',
      path('shop'),
    )
    assert.deepEqual(
      variables.map(({ name, value }) => [name, value]),
      [
        ['CERT', undefined],
        ['PASSWORD', undefined],
      ],
    )
    assert.match((await admin('GET', '/skep/v1/audit')).text, /"change variables blog \+A \+B"/)
  })

  await t.test("they come back with the swarm's backup", async () => {
    const files = [join(directory, 'swarm.backup'), '--key-file', join(directory, 'swarm.key')]
    await run(['backup', 'file', '--output', ...files])
    await ok(admin, 'POST', '/swarm/leave?force=true')
    await run(['swarm', 'restore', ...files])
    assert.match(await run(['env', 'ls', '--values']), /^PASSWORD +shop .* hunter\$2$/m)
  })
})
