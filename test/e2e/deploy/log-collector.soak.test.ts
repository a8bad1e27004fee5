import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { commandsOf, fileOf } from '../../lib/clients/page-commands.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Laptop, laptopFlags } from '../../lib/hosts/laptop.js'
import { importArchive } from '../../lib/images/busybox.js'
import { cachedRoot } from '../../lib/images/image.js'
import { goProgram } from '../../lib/images/packages.js'
import { needs } from '../../lib/needs.js'

const page = 'docs/recipes.md'
const recipeFile = (name: string) => fileOf(page, name, 'Keep logs for longer')

const shop = `name: shop
services:
  web:
    image: busybox
    command: sh -c 'echo "error 1"; echo fine; exec sleep 1d'
    stop_signal: SIGKILL
    deploy: { mode: global }
`

/** Gives a host stand-ins for the recipe's images, and Docker's usual directory. */
async function equip(host: Host): Promise<void> {
  for (const name of ['vlagent', 'victoria-logs']) {
    const program = goProgram(name, `github.com/VictoriaMetrics/VictoriaLogs/app/${name}@v1.52.2`)
    const archive = cachedRoot(name, [program], (root) => root.add(program, '/program'))
    await importArchive(host.socketPath, archive, `victoriametrics/${name}:v1.52.0`, [
      'ENTRYPOINT ["/program"]',
    ])
  }
  await host.exec('ln', '-s', join(host.dir, 'data'), '/run/docker-data')
}

test(`the recipe for logs in ${page}`, { skip: needs('cli', 'engine', 'nftables', 'go') }, async (t) => {
  const cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker' }], {
    args: laptopFlags,
    prepare: ({ all }) => Promise.all(all.map(equip)),
  })
  t.after(() => cluster.stop())
  const { hosts } = cluster
  const [logs, app] = [new Laptop(hosts.outside, '/run/logs'), new Laptop(hosts.outside, '/run/shop')]
  logs.write('compose.yaml', recipeFile('compose.yaml').replace('/var/lib/docker', '/run/docker-data'))
  app.write('compose.yaml', shop)
  app.write('compose.override.yaml', recipeFile('compose.override.yaml'))
  await logs.ok('skep deploy')
  await app.ok('skep deploy')

  /** Makes the task on each host write a line. */
  async function write(line: string): Promise<void> {
    for (const host of hosts.all) {
      const [container = assert.fail()] = await host.containersOf('shop_web')
      await host.docker.ok(`exec -i ${container} sh`, `echo ${line} >/proc/1/fd/1`)
    }
  }
  /** Waits until the recipe's search has found the line of each node, and checks that it finds each line once. */
  async function finds(...lines: readonly string[]): Promise<void> {
    const expected = ['node-1', 'node-2'].flatMap((node) => lines.map((line) => `${node} ${line}`))
    const found = await eventually(`the store to have ${lines.join(', ')}`, async () => {
      const output = await hosts.host(2).exec('sh', '-c', commandsOf(page, 'logsql')[0].text)
      const rows = output
        .trim()
        .split('\n')
        .map((row) => JSON.parse(row) as { hostname: string; _msg: string })
      const texts = rows.map(({ hostname, _msg: message }) => `${hostname} ${message.trim()}`)
      return expected.every((text) => texts.includes(text)) && texts
    })
    assert.deepEqual(found.toSorted(), expected)
  }

  await t.test('the store gets the lines of every node, and skep logs still shows them', async () => {
    await finds('error 1')
    assert.match(await app.ok('skep logs web'), /error 1/)
    assert.match(await hosts.host(1).exec('curl', '-sfL', 'http://127.0.0.1:9428/select/vmui'), /<html/)
    await logs.ok('skep status')
  })

  await t.test('no line is lost or repeated while the store or the collectors are stopped', async () => {
    await logs.ok('skep stop store')
    await write('error 2')
    await logs.ok('skep stop collector')
    await write('error 3')
    await logs.ok('skep start')
    await finds('error 1', 'error 2', 'error 3')
  })

  await t.test('the lines outlive their containers', async () => {
    await app.ok('skep down --yes')
    for (const { docker } of hosts.all)
      await eventually('the container to go', async () => (await docker.ok('ps -aq -f name=shop_web')) === '')
    await finds('error 1', 'error 2', 'error 3')
  })
})
