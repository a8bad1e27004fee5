// Searches the logs on a node with Podman, which lacks Docker's files, and on one whose release cannot search.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { Podman } from '../../lib/engines/podman.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { buildPackageOf, findRelease } from '../../lib/release/history.js'

/** The pause separates the two parts even for Podman, whose times have only whole seconds. */
const script = String.raw`
seq 3000 | sed 's/^/request /'
head -c 16381 /dev/zero | tr '\0' x; echo 'Needle <"é\">'
sleep 2; echo late request; echo done; sleep 1d`

interface Line {
  readonly time: string
  readonly text: string
}

/** Unpacks Skep 0.1.0 into a directory. @returns the path of its daemon. */
function unpackRelease(directory: string): string {
  const packages = buildPackageOf(findRelease('0.1.0'))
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

  await t.test('a search on Podman finds the lines that the engine has', async () => {
    const service = 'shop_podman'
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

  await t.test('a search includes earlier containers', async () => {
    await manager.docker.ok('service update -d --force shop_podman')
    await eventually(
      'two containers',
      async () => (await readLogs('--search', 'late', 'shop_podman')).length === 2,
    )
  })

  async function assertIncomplete(warning: RegExp): Promise<void> {
    const { code, stdout, stderr } = await skep(manager, ['logs', '--search', 'late', 'shop'])
    assert.match(stdout, /^(shop_podman\.1 +\| late request\n){2}$/)
    assert.match(stderr, warning)
    assert.equal(code, 1)
  }

  await t.test('the result names a node that is too old, and has the lines of the others', () =>
    assertIncomplete(/^! the result is incomplete: node-3: .*upgrade it/),
  )

  await t.test('the result names a node that is down, and has the lines of the others', async () => {
    await cluster.node(3).skepd.kill()
    await assertIncomplete(/^! the result is incomplete: .*node-3(?!.*upgrade)/)
  })
})
