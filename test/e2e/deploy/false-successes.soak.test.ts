// A release that crashes must not be reported as a success, whatever has happened before.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

/** Writes a Compose file with the service `web`, and returns its path. */
function writeStack(t: TestContext, web: object, more: object = {}): string {
  const directory = mkdtempSync(join(tmpdir(), 'stack-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'compose.yaml')
  writeFileSync(path, JSON.stringify({ services: { web }, ...more }))
  return path
}

test(
  'a rollback to a release that cannot read the migrated data fails',
  { skip: needs('cli', 'engine') },
  async (t) => {
    const cluster = await TestCluster.swarm([{ engine: 'docker' }])
    t.after(() => cluster.stop())
    const node = cluster.node(1)
    async function exitOf(...args: string[]) {
      const { code, stdout, stderr } = await skep(node, args)
      t.diagnostic(`skep ${args.join(' ')}: ${code}\n${stdout}${stderr}`)
      return code
    }
    const scripts = [
      '[ -e /data/v2 ] && sleep 2 && exit 1; exec sleep 9999',
      'touch /data/v2; exec sleep 9999',
    ]
    for (const script of scripts) {
      const web = {
        image: 'busybox',
        pull_policy: 'never',
        init: true,
        command: ['sh', '-c', script],
        volumes: ['data:/data'],
      }
      assert.equal(
        await exitOf('deploy', '-p', 'shop', '-f', writeStack(t, web, { volumes: { data: {} } })),
        0,
      )
    }
    assert.equal(await exitOf('rollback', 'shop'), 2)
    assert.equal(await exitOf('restart', 'shop'), 0)
    assert.equal(await exitOf('rollback', 'shop_web', '--to', '1'), 2)
    assert.equal(await exitOf('stop', 'shop'), 0)
    assert.equal(await exitOf('start', 'shop'), 2)
  },
)

test('an update does not complete while its node is frozen', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(2)
  t.after(() => cluster.stop())
  const [{ docker }, worker] = [cluster.node(1), cluster.node(2)]
  const deploy = (image: string, labels = {}) => {
    const web = { image, labels, deploy: { placement: { constraints: ['node.role==worker'] } } }
    return docker.ok(`stack deploy --detach --resolve-image never -c ${writeStack(t, web)} shop`)
  }
  const shows = (text: string) => async () =>
    (await docker.ok('service ps --format {{.Image}}={{.CurrentState}} shop_web')).includes(text)
  const readState = async () =>
    (await docker.ok('service inspect -f {{.UpdateStatus.State}} shop_web')).trim()
  await deploy('web:1')
  await eventually('web:1', shows('web:1=Running'))
  await deploy('web:2', { 'skep.sim.exit': '1@3s' })
  await eventually('web:2', shows('web:2=Running'))
  worker.skepd.signal('SIGSTOP')
  try {
    await eventually('the loss of the node', async () => (await docker.ok('node ls')).includes('Down'))
    assert.equal(await readState(), 'updating')
  } finally {
    worker.skepd.signal('SIGCONT')
  }
  await eventually('the pause', async () => (await readState()) === 'paused')
})
