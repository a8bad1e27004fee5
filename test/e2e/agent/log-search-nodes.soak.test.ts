// Searches the logs on nodes that cannot read Docker's files: one with Podman, and one with the previous release.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { packageVersion } from '../../../src/env/package-version.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { Podman } from '../../lib/engines/podman.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { buildPackageOf, findNewestRelease } from '../../lib/release/history.js'

/** The pause separates the two parts even for Podman, whose times have only whole seconds. */
const script = String.raw`
seq 3000 | sed 's/^/request /'
head -c 16381 /dev/zero | tr '\0' x; echo 'Needle <"é\">'
sleep 2; echo late request; echo done; sleep 1d`

interface Line {
  readonly time: string
  readonly text: string
}

/** Unpacks the previous release into a directory. @returns the path of its daemon. */
function unpackRelease(directory: string): string {
  const packages = buildPackageOf(findNewestRelease(packageVersion()) ?? assert.fail('no earlier release'))
  const deb = readdirSync(packages).find((name) => name.endsWith('.deb')) ?? assert.fail('no package')
  execFileSync('dpkg-deb', ['--extract', join(packages, deb), directory])
  return join(directory, 'usr/lib/skep/dist/bin/skepd.js')
}

test('searching logs on other nodes', { skip: needs('cli', 'engine', 'podman') }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-release-'))
  const program = unpackRelease(directory)
  const [dockerd, podman] = await Promise.all([Dockerd.start(), Podman.start()])
  t.after(() => Promise.all([dockerd.stop(), podman.stop()]))
  await Promise.all([dockerd.importBusybox(), podman.importBusybox()])
  const cluster = await TestCluster.start(3, [], { program, engines: [undefined, podman.host, dockerd.host] })
  t.after(async () => {
    await cluster.stop()
    rmSync(directory, { recursive: true })
  })
  await cluster.form()
  const manager = cluster.node(1)
  const nodes = { podman: 'node-2', release: 'node-3' }
  for (const [name, node] of Object.entries(nodes)) {
    const line = `service create -d --no-resolve-image --stop-signal KILL --constraint node.hostname==${node}`
    const names = ['--name', `shop_${name}`, '--label', 'com.docker.stack.namespace=shop']
    await manager.docker.run([...line.split(' '), ...names, 'busybox', 'sh', '-c', script])
  }
  for (const number of [1, 2]) await cluster.node(number).skepd.install(skepdPath)

  async function readLogs(...args: readonly string[]): Promise<readonly Line[]> {
    const { code, stdout, stderr } = await skep(manager, ['logs', '--format', 'json', ...args])
    assert.equal(code, 0, stderr)
    return stdout.match(/.+/g)?.map((json) => JSON.parse(json) as Line) ?? []
  }
  const readTexts = async (...args: readonly string[]) => (await readLogs(...args)).map(({ text }) => text)
  await eventually('the logs', async () => (await readTexts('-n1', 'shop')).join() === 'done,done')

  for (const name of Object.keys(nodes)) {
    await t.test(`a search on the node with the ${name} finds the lines that the engine has`, async () => {
      const service = `shop_${name}`
      const all = await readLogs(service)
      assert.equal(all.length, 3003)
      assert.deepEqual(await readLogs('--search', 'E', service), all)
      assert.deepEqual(await readLogs('--search', 'needle <"É', service), [all.at(-3)])
      assert.deepEqual(await readTexts('--search', 'request 29', '-n2', service), [
        'request 2998',
        'request 2999',
      ])
      assert.deepEqual(await readLogs('--search', 'e', '-n5000', service), all)

      const pauseEnd = all.at(-2)?.time ?? assert.fail()
      assert.deepEqual(await readTexts('--search', 'request', '--since', pauseEnd, service), ['late request'])
      assert.equal((await readLogs('--search', 'request', '--until', pauseEnd, service)).length, 3000)
    })
  }

  await t.test('a search includes earlier containers', async () => {
    await manager.docker.ok('service update -d --force shop_podman')
    await manager.docker.ok('service update -d --force shop_release')
    await eventually('four containers', async () => (await readLogs('--search', 'done', 'shop')).length === 4)
  })

  await t.test('the result names a node that cannot search, and has the lines of the others', async () => {
    await cluster.node(3).skepd.kill()
    const { code, stdout, stderr } = await skep(manager, ['logs', '--search', 'late', 'shop'])
    assert.match(stdout, /^(shop_podman\.1 +\| late request\n){2}$/)
    assert.match(stderr, /^! the result is incomplete: .*node-3/)
    assert.equal(code, 1)
  })
})
