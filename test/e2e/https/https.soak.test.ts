import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { proxySpec } from '../../../src/features/https/cli/proxy-service.js'
import { proxyDirectory, proxyNetwork } from '../../../src/model/services/sites.js'
import type { TaskResponse } from '../../../src/routes/schema/types.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { needs } from '../../lib/needs.js'
import { usesShippedImages } from '../../lib/images/shipped-images.js'
import { orderAsThief, stealAccountKey, takeOverAccount } from '../../lib/attacks/thief.js'
import { serveOnOwnName } from './own-name.js'
import { holdHeaders, holdStreams, smuggle } from './site-attacks.js'
import { clientAddress, SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'

const shop = 'https://shop.test'
const updates = 4
/** Without `--read-timeout`, Traefik would end an upload after a minute. */
const uploadSeconds = 70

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
    // One host has no proxy. It must forward its clients, and get no keys.
    succeeded(await bed.turnOn('--replicas', '2'))
  })
  after(() => bed.stop())

  test('a label in a Compose file gives a page that curl accepts, through every node', async () => {
    assert.match(
      succeeded(await bed.deploy('shop', 'shop.test:8080')),
      /^shop is live at https:\/\/shop\.test in /m,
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
      /^https:\/\/shop\.test +shop_web +2 +valid, expires in \d+ /m,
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

  test('a server on its own host name is reached by the proxy, its published port and its peers', async () => {
    const check = await serveOnOwnName(bed)
    await check()
    await bed.docker('service rm own')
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
      const directory = one.path(join(bed.swarm.skepd(one).dataRoot, 'task-files'))
      const files = readdirSync(join(directory, '..')).includes('task-files')
        ? readdirSync(directory, { recursive: true, encoding: 'utf8' })
        : []
      return files.some(
        (file) =>
          file.endsWith('.yml') && readFileSync(join(directory, file), 'utf8').includes('PRIVATE KEY'),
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

  test('a stolen account key survives a new root and new tokens, but not `skep keys rotate`', async (t) => {
    const { pebble, swarm } = bed
    const stolen = await stealAccountKey(host(1).path(swarm.skepd(host(1)).dataRoot))
    const order = () => orderAsThief(pebble.webOn(swarm.hosts), pebble.directory, stolen, 'shop.test')
    const servedSerial = async (through: Host) => {
      const socket = bed.connect(through, 'shop.test')
      await once(socket, 'secureConnect')
      const { serialNumber } = socket.getPeerCertificate()
      socket.destroy()
      return serialNumber
    }
    for (const line of ['ca --rotate -q', 'join-token --rotate worker', 'join-token --rotate manager'])
      await bed.docker(`swarm ${line}`)
    assert.match(await (await order())(), /BEGIN CERTIFICATE/)

    const [finishValidated, oldSerial] = [await order(), await servedSerial(host(1))]
    const end = bed.post('shop.test')
    try {
      t.diagnostic(succeeded(await bed.skep('keys', 'rotate', '--yes')))
    } finally {
      const { sent, failures } = await end()
      t.diagnostic(`${sent} POSTs`)
      assert.deepEqual(failures, [])
    }
    await assert.rejects(order(), /exists but is deactivated/)
    await assert.rejects(finishValidated(), /Account has been deactivated/)
    assert.equal(await pebble.statusOf(swarm.hosts, oldSerial), 'Revoked')
    for (const one of bed.hosts)
      assert.equal(await pebble.statusOf(swarm.hosts, await servedSerial(one)), 'Valid')
  })

  test('`skep keys rotate` fails if a thief has changed the key of the account first', async (t) => {
    const { pebble, swarm } = bed
    const stolen = await stealAccountKey(host(1).path(swarm.skepd(host(1)).dataRoot))
    await takeOverAccount(pebble.webOn(swarm.hosts), pebble.directory, stolen)
    const { code, stdout } = await bed.skep('keys', 'rotate', '--yes')
    t.diagnostic(stdout)
    assert.equal(code, 1)
    assert.match(
      stdout,
      /^Replaced: root CA, join tokens, WireGuard keys, sites' keys, data keys\.\n! Ask the authority to close/m,
    )
    await assert.rejects(
      orderAsThief(pebble.webOn(swarm.hosts), pebble.directory, stolen, 'shop.test'),
      /deactivated/,
    )
  })

  describe('attacks on the proxy, and on a control without the fixes', () => {
    /** The control has the proxy's ports plus this. */
    const control = 8000
    const secure = (offset: number, protocol: string) => () =>
      bed.connect(host(1), 'shop.test', { port: offset + 443, protocol })
    const plain = (offset: number) => () => bed.dial(host(1), offset + 80)

    /** Returns the heap of a service's Traefiks in MiB. */
    async function memoryOf(service: string): Promise<number> {
      const reads = (await tasksOf(service)).map(({ at, container }) =>
        at.docker.ok(`exec ${container} cat /proc/1/status`),
      )
      return (await Promise.all(reads)).reduce(
        (sum, status) => sum + Number(/RssAnon:\s+(\d+)/.exec(status)?.[1]) / 1024,
        0,
      )
    }

    before(async () => {
      await bed.docker(
        'service create -d --name plain -l skep.http=plain.test:8080 -l skep.http.tls=off site',
      )
      await bed.serves('http://plain.test')
      const { Args = [] } = proxySpec({ image: 'site' }).TaskTemplate?.ContainerSpec ?? {}
      const flags = Args.filter((arg) => !/max|directory/.test(arg)).join(' ')
      const unfix = `sed 's/ && !Method(.CONNECT.)//' ${proxyDirectory}/routes.yml >/dev/shm/new && mv /dev/shm/new /dev/shm/routes.yml`
      await bed.createProxy(
        {
          Name: 'control',
          Mode: { Replicated: { Replicas: 1 } },
          TaskTemplate: { Resources: {} },
          EndpointSpec: {
            Ports: [80, 443].map((port) => ({ TargetPort: port, PublishedPort: control + port })),
          },
        },
        {
          Command: [
            'sh',
            '-c',
            `while sleep 0.5; do ${unfix}; done & exec traefik --providers.file.directory=/dev/shm ${flags}`,
          ],
          Args: [],
          Env: [],
        },
      )
      await bed.serves(`${shop}:${control + 443}`, [host(1)])
    })
    after(() => bed.docker('service rm control plain'))

    test('the status warns of the version that runs, which the tag does not tell', async () => {
      const { stdout } = await bed.skep('status')
      assert.equal(
        /skep-http runs Traefik [\d.]+, which lacks the security fixes/.test(stdout),
        !usesShippedImages,
        stdout,
      )
    })

    test("no visitor gets the page of a stranger's CONNECT, with or without TLS", async (t) => {
      const attack = async (offset: number) => [
        await smuggle(secure(offset, 'h2'), shop),
        await smuggle(plain(offset), 'http://plain.test'),
      ]
      const [unfixed, fixed] = [await attack(control), await attack(0)]
      t.diagnostic(JSON.stringify({ unfixed, fixed }))
      for (const { stolen } of unfixed) assert.ok(stolen > 0)
      for (const result of fixed) assert.deepEqual(result, { statuses: [404], stolen: 0, own: 40 })
    })

    test('headers of 900 kB are refused on both ports, and take no memory', async (t) => {
      const count = 100
      const attack = (offset: number) =>
        Promise.all(
          [plain(offset), secure(offset, 'http/1.1')].map((dial) => holdHeaders(dial, count, 900_000)),
        )
      const [controlMib, proxyMib] = [await memoryOf('control'), await memoryOf('skep-http')]
      const [unfixed, fixed] = [await attack(control), await attack(0)]
      t.after(() => [...unfixed, ...fixed].forEach(({ release }) => release()))
      await eventually('the proxy to close all connections', () => fixed.every(({ open }) => open() === 0))
      await eventually(
        'the control to grow',
        async () => (await memoryOf('control')) > controlMib + 2 * count,
      )
      const grown = {
        control: (await memoryOf('control')) - controlMib,
        proxy: (await memoryOf('skep-http')) - proxyMib,
      }
      t.diagnostic(`MiB after ${2 * count} connections: ${JSON.stringify(grown)}`)
      assert.deepEqual(
        unfixed.map(({ open }) => open()),
        [count, count],
      )
      assert.ok(grown.proxy < 30)
      assert.match(await bed.curl(host(1), '-H', `Cookie: ${'a'.repeat(30_000)}`, shop), /^shop /)
    })

    // This test and the next one replace the proxies.
    test('a short header without an end stays only until the read timeout, which spares a WebSocket', async (t) => {
      succeeded(await bed.skep('http', 'on', '--read-timeout', '3s'))
      const echo = await bed.openEcho(host(1), 'shop.test')
      const unfixed = await holdHeaders(plain(control), 5, 1000)
      t.after(unfixed.release)
      const fixed = [await holdHeaders(plain(0), 5, 1000), await holdHeaders(secure(0, 'http/1.1'), 5, 1000)]
      await eventually('the proxy to close all connections', () => fixed.every(({ open }) => open() === 0))
      assert.equal(unfixed.open(), 5)
      await echo.check()
      echo.close()
    })

    test('a flood that reaches the memory limit ends only a proxy, and the sites return', async (t) => {
      succeeded(await bed.skep('http', 'on', '--read-timeout', '1m', '--memory', '128m'))
      const release = holdStreams(secure(0, 'h2'), shop, 40)
      t.after(release)
      await eventually('a proxy to end', async () =>
        /memory/.test(await bed.docker('service ps --no-trunc skep-http')),
      )
      release()
      await bed.serves(shop)
    })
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
