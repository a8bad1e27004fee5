import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { ImageRoot } from '../../lib/images/image.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables')

test("the data in an image's VOLUME outlasts a reboot of its node", { skip }, async (t) => {
  const cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker' }])
  t.after(() => cluster.stop())
  const manager = cluster.node(1)
  const { docker } = manager
  const [other, dataNode] = [cluster.hosts.host(1), cluster.hosts.host(2)]
  // The engine fills `/etc` from the image.
  const images = { db: ['/data', '/files'], web: ['/etc', '/empty'] }
  for (const [name, paths] of Object.entries(images)) {
    const Volumes = Object.fromEntries(paths.map((path) => [path, {}]))
    const Cmd = ['sh', '-c', 'trap "exit 0" TERM; while :; do sleep 0.1; done']
    const archive = new ImageRoot().save(`${name}:latest`, { Cmd, Volumes }, other.dir)
    for (const host of [other, dataNode]) await host.docker.ok(`load -i ${archive}`)
  }
  const file = join(other.dir, 'shop.yaml')
  const deploy = { restart_policy: { delay: '100ms' }, update_config: { monitor: '100ms' } }
  writeFileSync(
    file,
    JSON.stringify({
      version: '3.8',
      services: { db: { image: 'db', deploy }, web: { image: 'web', deploy } },
    }),
  )
  const containerOn = (host: typeof dataNode, service: string) =>
    eventually(`${service} on ${host.name}`, async () => (await host.containersOf(`shop_${service}`))[0])
  const run = async (line: string) => {
    const { code, stdout, stderr } = await skep(manager, line.split(' '))
    assert.equal(code, 0, stdout + stderr)
    return stdout
  }
  const problems = async () => {
    const { problems: all } = (await manager.skepd.request('GET', '/skep/v1/status')).json() as {
      problems: { kind: string; text: string; remedies: { command?: string[] }[] }[]
    }
    return all
  }

  await docker.ok('node update --availability pause node-1')
  await docker.ok(`stack deploy --resolve-image never -c ${file} shop`)
  await containerOn(dataNode, 'web')
  await dataNode.shellIn(
    await containerOn(dataNode, 'db'),
    'echo orders >/data/table; echo photo >/files/a; sync',
  )
  await docker.ok('node update --availability active node-1')

  const restoreHeartbeats = await cluster.shortenHeartbeats()
  await dataNode.reboot()
  for (const service of ['db', 'web']) await containerOn(other, service)
  await restoreHeartbeats()
  await dataNode.startEngine()
  await cluster.node(2).skepd.restart('SIGKILL')
  await eventually('only the two problems of db', async () => {
    const texts = (await problems()).map(({ text }) => text.replace(/\. They.*/, ''))
    const expected = images.db.map((path) => `shop_db.1 has started without its files in ${path}`)
    assert.deepEqual(texts, expected)
    return true
  })
  // More restarts than the history has room for.
  for (let count = 0; count < 6; count++) await docker.ok('service update -q --force shop_db')
  assert.equal((await skep(manager, ['status'])).code, 1)
  assert.match(await run('volume ls'), /left behind by shop_db\.1 at \/data/)

  const [data, files] = await problems()
  await run(`${files?.remedies[1]?.command?.slice(1).join(' ')} --yes`)
  assert.deepEqual(
    (await problems()).map(({ text }) => text),
    [data?.text],
  )
  await docker.ok(data?.remedies[0]?.command?.slice(1).join(' ') ?? '')
  const read = async () => dataNode.shellIn(await containerOn(dataNode, 'db'), 'cat /data/table')
  assert.equal(await eventually('the old files', read), 'orders\n')
  await eventually('a clean status', async () => (await skep(manager, ['status'])).code === 0)
})
