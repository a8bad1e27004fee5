import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseKeyFile, parseUnlockKey } from '../../../src/ca/index.js'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { addUser, callAs } from '../../lib/cluster/users.js'
import { WitnessProcess } from '../../lib/cluster/witness-process.js'

// `https` has the keys of ACME, and `backups` has the backup key.

test(
  '`skep keys rotate` continues after an interruption, and leaves no old key',
  { skip: needs('cli') },
  async (t) => {
    const cluster = await TestCluster.start(3)
    t.after(() => cluster.stop())
    const [one, two, worker] = [cluster.node(1), cluster.node(2), cluster.node(3)]
    await cluster.init(1, ['--autolock'])
    await cluster.join(2, 'manager')
    await cluster.join(3, 'worker')
    const joining = { token: await cluster.token('manager'), manager: one.clusterAddr }
    const witness = await WitnessProcess.join(`127.0.0.4:${cluster.port}`, joining)
    t.after(() => witness.dispose())
    const port = { host: one.address, port: await reservePort() }
    await skep(one, ['label', `skep.access.listen=:${port.port}`])
    const ci = await addUser(one.skepd, 'ci', 'deploy', ['shop'])
    const directory = join(one.skepd.dir, 'boss')
    await skep(one, ['user', 'add', 'boss', '--role', 'admin', '-o', directory])
    const asBoss = {
      DOCKER_HOST: `tcp://${port.host}:${port.port}`,
      DOCKER_TLS_VERIFY: '1',
      DOCKER_CERT_PATH: directory,
    }
    assert.match((await skep(one, ['keys', 'rotate', '-y'], asBoss)).stderr, /ends your own credential/)
    assert.match((await skep(one, ['keys', 'rotate'])).stderr, /add --yes/)

    const unlockKey = async () => (await one.docker.ok('swarm unlock-key -q')).trim()
    const file = ({ skepd }: ClusterNode, name: string) =>
      readFileSync(join(skepd.dataRoot, 'swarm/certificates', name), 'utf8')
    async function allKeys(): Promise<readonly string[]> {
      const unlock = await unlockKey()
      const onDisk = cluster.nodes.flatMap((node) => {
        const keys = parseKeyFile(file(node, 'swarm-node.key'), parseUnlockKey(unlock))
        assert.ok('key' in keys && keys.pendingDataKey === undefined)
        const dataKeys = keys.dataKey ? [keys.dataKey.key.toString('hex')] : []
        return [file(node, 'swarm-root-ca.crt'), keys.key.export({ format: 'jwk' }).d ?? '', ...dataKeys]
      })
      return [unlock, await cluster.token('worker'), await cluster.token('manager'), ...onDisk]
    }
    const before = await allKeys()

    await worker.skepd.kill()
    const first = await skep(two, ['keys', 'rotate', '-y', '--timeout', '1s'])
    assert.equal(first.code, 1)
    assert.match(first.stdout, /has not finished.*\n {2}root CA: .*node-3/)
    assert.match((await skep(one, ['status'])).stdout, /rotation of the keys has not finished/)
    await worker.skepd.restart()
    const second = await skep(two, ['keys', 'rotate'])
    t.diagnostic(second.stderr + second.stdout)
    assert.equal(second.code, 0, second.stderr)
    assert.deepEqual(
      (await allKeys()).filter((key) => before.includes(key)),
      [],
    )
    assert.ok(second.stdout.includes(`The new unlock key is ${await unlockKey()}\n`))
    assert.doesNotMatch((await skep(one, ['status'])).stdout, /rotation/)

    await assert.rejects(callAs(ci, port)('GET', '/_ping'), /certificate/)
    const [, renewal = ''] = /^ +skep (user add ci .*) --output /m.exec(second.stdout) ?? []
    const renewed = await skep(one, [...renewal.split(' '), '-o', join(one.skepd.dir, 'ci')])
    assert.deepEqual([renewed.code, renewed.stderr], [0, ''])
    assert.deepEqual((await skep(one, ['keys', 'ls'])).stdout.match(/(?<=user add )\w+/g), ['boss'])

    const key = await unlockKey()
    await two.skepd.restart()
    await two.docker.ok('swarm unlock', `${key}\n`)
    await eventually('the manager to read its data', () => two.docker.ok('node ls'))
  },
)

test('`skep user add` says what a removed stack has left', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(2)
  t.after(() => cluster.stop())
  const one = cluster.node(1)
  await skep(one, ['label', `skep.access.listen=:${await reservePort()}`])
  await skep(one, ['user', 'grant', 'shop', 'port=443'])
  await one.docker.ok('secret create -l com.docker.stack.namespace=shop shop_key -', 'x')
  // The store does not know these volumes, but the stack `shop` can mount the first one.
  for (const name of ['shop_data', 'shopping']) await cluster.node(2).docker.ok(`volume create ${name}`)
  await eventually('the worker', async () => (await skep(one, ['volume', 'ls'])).stdout.includes('shop_data'))
  const add = async (name: string, stack: string) =>
    (
      await skep(one, [
        'user',
        'add',
        name,
        '--role',
        'deploy',
        '--stack',
        stack,
        '--replace',
        '-o',
        join(one.skepd.dir, name),
      ])
    ).stderr
  const told = await add('ci', 'shop')
  t.diagnostic(told)
  assert.deepEqual(told.trimEnd().split('\n').slice(1), [
    '  secrets: shop_key',
    '  volumes: shop_data on node-2',
    '  grants: port=443',
    '  history: 2 audit records',
  ])
  assert.deepEqual([await add('ci', 'shop'), await add('other', 'blog')], ['', ''])
})
