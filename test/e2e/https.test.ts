import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { proxyNetwork } from '../../src/model/sites.js'
import type { TaskResponse } from '../../src/routes/schema/types.js'
import { eventually } from '../lib/eventually.js'
import type { Host } from '../lib/host.js'
import { needs } from '../lib/needs.js'
import { isSoak } from '../sim/seeds.js'
import { clientAddress, SiteBed, siteNeeds, succeeded } from './site-bed.js'

const shop = 'https://shop.test'
const updates = isSoak ? 20 : 1
/** Traefik's default would end an upload after a minute. */
const uploadSeconds = isSoak ? 70 : 2

describe('HTTPS with one label, on three hosts', { skip: needs(...siteNeeds) }, () => {
  let bed: SiteBed
  const host = (number: number) => bed.swarm.hosts.host(number)

  before(async () => {
    bed = await SiteBed.create('worker')
    await bed.pebble.setRecords({
      'shop.test': bed.addresses,
      'blog.test': bed.addresses,
      'wrong.test': [host(1).address, clientAddress],
    })
    await bed.docker('service create -d --name typo --replicas 0 -l skep.http=wrong.test:80 site')
    succeeded(await bed.turnOn())
  })
  after(() => bed.stop())

  test('a label in a Compose file gives a page that curl accepts, through every node', async () => {
    assert.match(
      succeeded(await bed.deploy('shop', 'shop.test:8080')),
      /^shop_web is at https:\/\/shop\.test$/m,
    )
    await bed.serves(shop)
    for (const one of bed.hosts) {
      const page = await bed.curl(
        one,
        '-H',
        'X-Forwarded-For: 192.0.2.1',
        '-w',
        'HTTP/%{http_version}',
        `${shop}/cart`,
      )
      assert.equal(page, `shop ${clientAddress} https /cart 0\nHTTP/2`)
    }
    const redirect = ['-o', '/dev/null', '-w', '%{http_code} %{redirect_url}', 'http://shop.test/cart?a=1']
    assert.equal(await bed.curl(host(2), ...redirect), `301 ${shop}/cart?a=1`)
    assert.match(
      succeeded(await bed.skep('http', 'ls')),
      /^https:\/\/shop\.test +shop_web +2 +valid until \d{4}-/m,
    )
  })

  test("a WebSocket and a slow upload survive another stack's deployment", async () => {
    const echo = await bed.openEcho(host(3), 'shop.test')
    await echo.check()
    const file = join(host(1).dir, 'upload')
    writeFileSync(file, Buffer.alloc(uploadSeconds * 2 ** 20))
    const [deployed, uploaded] = await Promise.all([
      bed.deploy('blog', 'blog.test/news:8080', { replicas: 3 }),
      bed.curl(host(1), '--limit-rate', '1M', '-T', file, `${shop}/upload`),
    ])
    assert.equal(uploaded, `shop ${clientAddress} https /upload ${uploadSeconds * 2 ** 20}\n`)
    await echo.check()
    echo.close()
    succeeded(deployed)
    await bed.serves('https://blog.test/news/1')
    assert.equal(await bed.curl(host(1), 'https://blog.test/newsletter'), '404 page not found\n')
  })

  test('a wrong DNS record causes no order, and the status names it', async () => {
    await eventually('the status to name only the wrong record', async () => {
      const { code, stdout } = await bed.skep('status')
      assert.equal(code, 1)
      assert.deepEqual(stdout.match(/^! .*/gm), [
        `! wrong.test has no certificate: its A record ${clientAddress} does not answer on port 80`,
      ])
      return true
    })
    assert.equal(bed.pebble.counts.orders, 2)
  })

  test('the proxies reach only the declared port, and the stacks do not reach each other', async () => {
    const [proxies, shops, blogs] = await Promise.all(['skep-http', 'shop_web', 'blog_web'].map(tasksOf))
    assert.ok(proxies?.length === 2 && shops?.length === 2 && blogs?.length === 3)
    const reached = async (from: readonly Task[], to: readonly string[], timeoutSeconds: number) => {
      const script = `for to; do (timeout ${timeoutSeconds} nc \${to%:*} \${to#*:} </dev/null && echo $to) & done; wait`
      const outputs = from.map(({ at, container }) =>
        at.docker.run(['exec', container, 'sh', '-c', script, 'sh', ...to]),
      )
      return (await Promise.all(outputs)).flatMap((output) => succeeded(output).match(/^[\d.]+:\d+$/gm) ?? [])
    }
    const at = (tasks: readonly Task[], port: number) => tasks.map(({ address }) => `${address}:${port}`)
    const [allowed, ...refused] = await Promise.all([
      reached(proxies, at(shops, 8080), 60),
      reached(proxies, at(shops, 9090), 2),
      reached(blogs, [...at(shops, 8080), ...at(proxies, 80), ...at(proxies, 61080)], 2),
    ])
    assert.deepEqual([allowed.length, refused], [4, [[], []]])
  })

  test('only the nodes with a proxy have the keys', async () => {
    const hasKeys = (one: Host) => {
      const folder = one.path(join(bed.swarm.skepd(one).dataRoot, 'task-files'))
      const files = readdirSync(join(folder, '..')).includes('task-files')
        ? readdirSync(folder, { recursive: true, encoding: 'utf8' })
        : []
      return files.some(
        (file) => file.endsWith('.yml') && readFileSync(join(folder, file), 'utf8').includes('PRIVATE KEY'),
      )
    }
    const names = (hosts: readonly Host[]) => hosts.map(({ name }) => name)
    assert.deepEqual(names(bed.hosts.filter(hasKeys)), names(await bed.hostsOf('skep-http')))
  })

  test(`no POST fails in ${updates} updates`, async (t) => {
    const end = bed.post('shop.test')
    try {
      for (let version = 2; version < 2 + updates; version++)
        succeeded(await bed.deploy('shop', 'shop.test:8080', { version }))
    } finally {
      const { sent, failures } = await end()
      t.diagnostic(`${sent} POSTs`)
      assert.deepEqual(failures, [])
    }
  })

  interface Task {
    readonly at: Host
    readonly container: string
    /** In the proxy network. */
    readonly address: string
  }

  async function tasksOf(service: string): Promise<readonly Task[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: [service], 'desired-state': ['running'] }))
    const { text } = await bed.swarm.skepd(bed.via).request('GET', `/tasks?filters=${filters}`)
    const nodes = (await bed.docker('node ls --format {{.ID}}={{.Hostname}}')).split('\n')
    return (JSON.parse(text) as TaskResponse[]).map(({ NodeID = '', Status, NetworksAttachments = [] }) => ({
      at: host(Number(nodes.find((line) => line.startsWith(NodeID))?.at(-1))),
      container: Status.ContainerStatus?.ContainerID ?? '',
      address:
        NetworksAttachments.find(({ Network }) => Network.ID === proxyNetwork.id)?.Addresses?.[0]?.split(
          '/',
        )[0] ?? '',
    }))
  }
})
