// Deploys projects that fill their networks, on the simulated engine.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { needs } from '../../lib/needs.js'

test("a project's network has room", { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(1)
  t.after(() => cluster.stop())
  const node = cluster.node(1)
  const directory = mkdtempSync(join(tmpdir(), 'skep-room-'))
  t.after(() => rmSync(directory, { recursive: true }))
  async function deploy(project: object): Promise<void> {
    const file = join(directory, 'compose.yaml')
    writeFileSync(file, JSON.stringify(project))
    const { code, stdout, stderr } = await skep(node, ['deploy', '-f', file])
    assert.equal(code, 0, stdout + stderr)
  }
  const sleeper = { image: 'busybox', command: 'sleep 1000000' }

  await t.test('a full subnet takes a start-first update, and refuses one more replica', async () => {
    const networks = { default: { ipam: { config: [{ subnet: '172.29.0.0/29' }] } } }
    for (const RELEASE of [1, 2]) {
      const web = { ...sleeper, environment: { RELEASE }, ports: ['8080:80'], scale: 4 }
      await deploy({ name: 'full', services: { web }, networks })
    }
    const { code, stderr } = await skep(node, ['scale', 'full_web=5'])
    assert.equal(code, 1)
    assert.match(stderr, /network full_default would need 6 addresses/)
    assert.match(await node.docker.fails('service scale full_web=5'), /would need 6 addresses/)
    t.diagnostic(stderr)
  })

  await t.test('200 services start, and are updated', async () => {
    for (const RELEASE of [1, 2]) {
      const services = Array.from({ length: 200 }, (_, at) => [
        `s${at}`,
        { ...sleeper, environment: { RELEASE } },
      ])
      await deploy({ name: 'many', services: Object.fromEntries(services) })
    }
    assert.match(await node.docker.ok('network inspect many_default'), /"10\.48\.0\.0\/20"/)
  })
})
