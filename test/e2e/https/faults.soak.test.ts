import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { proxySpec } from '../../../src/features/https/cli/proxy-service.js'
import { newImportedRoot, newServerPem } from '../../lib/fakes/certificates.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { needs } from '../../lib/needs.js'
import { condaProgram } from '../../lib/images/packages.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { clientAddress, SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'

const shop = 'https://shop.test'

test('a proxy that stops closes an idle connection without notice', { skip: needs('conda') }, async (t) => {
  const [port, tlsPort] = [await reservePort(), await reservePort()]
  const args = (proxySpec({ image: 'traefik' }).TaskTemplate?.ContainerSpec?.Args ?? [])
    .filter((arg) => !arg.startsWith('--providers.file'))
    .map((arg) => arg.replace('=:80', `=127.0.0.1:${port}`).replace('=:443', `=127.0.0.1:${tlsPort}`))
  const proxy = new DaemonProcess('traefik', condaProgram('traefik', '3.7'), args)
  t.after(() => proxy.signal('SIGKILL'))
  const socket = await eventually('the proxy to listen', () => {
    proxy.assertRunning()
    const attempt = connect(port, '127.0.0.1')
    return once(attempt, 'connect').then(() => attempt)
  })
  socket.write('HEAD / HTTP/1.1\r\nHost: shop.test\r\n\r\n')
  assert.doesNotMatch(String(await once(socket, 'data')), /Connection: close/i)
  proxy.signal('SIGTERM')
  assert.deepEqual(await socket.toArray(), [])
  assert.equal(await proxy.exit(), 0)
})

describe('HTTPS under faults', { skip: needs(...siteNeeds, 'wireguard') }, () => {
  let bed: SiteBed
  const host = (number: number) => bed.swarm.hosts.host(number)
  const others = (one: Host) => bed.hosts.filter((other) => other !== one)

  before(async () => {
    bed = await SiteBed.create('manager')
    // The sites must survive a lost host long before the managers declare it down.
    await bed.docker('swarm update --dispatcher-heartbeat 2m')
    await bed.pebble.setRecords({ 'shop.test': bed.addresses })
    await bed.docker('network create --driver overlay --opt encrypted --subnet 10.200.0.0/20 skep-http')
  })
  after(() => bed.stop())

  async function certificate(): Promise<X509Certificate> {
    const socket = bed.connect(host(1), 'shop.test')
    await once(socket, 'secureConnect')
    const { raw } = socket.getPeerCertificate()
    socket.destroy()
    return new X509Certificate(raw)
  }

  test('skep http on refuses ports that a service or a program has', async () => {
    await bed.docker('service create -d --name old --replicas 0 -p 443:443 busybox')
    assert.match((await bed.turnOn()).stderr, /the service old publishes port 443, which the proxy needs/)
    await bed.docker('service rm old')

    const server = await host(2).serve(80)
    const { code, stderr } = await bed.turnOn()
    assert.equal(code, 1)
    assert.match(stderr, /on node-2: Port 80\/tcp[^]*the proxy was removed again/)
    assert.equal(await bed.docker('service ls -q'), '')
    server.signal('SIGKILL')
    await server.exit()
    succeeded(await bed.turnOn())
  })

  /** The leader reads the renewal information only every few hours, and after it has returned to an authority. */
  async function beginRenewal(current: X509Certificate): Promise<void> {
    await bed.pebble.askForRenewal(bed.swarm.hosts, current.toString())
    succeeded(await bed.skep('label', `skep.http.acme=https://${clientAddress}:1/dir`))
    await eventually('the other authority to fail', () =>
      bed.hosts.some((one) => bed.swarm.skepd(one).log().includes(`${clientAddress}:1 fails`)),
    )
    succeeded(await bed.skep('label', `skep.http.acme=${bed.pebble.directory}`))
  }

  test('a renewal loses no request and no order, although its leader dies during the challenge', async () => {
    succeeded(await bed.deploy('shop', 'shop.test:8080', { replicas: 3 }))
    await bed.serves(shop)
    const current = await certificate()
    const roles = await bed.docker('node ls --format {{.Hostname}}={{.ManagerStatus}}')
    const leader = bed.swarm.skepd(host(Number(/node-(\d)=Leader/.exec(roles)?.[1])))
    const end = bed.post('shop.test')
    try {
      const begun = beginRenewal(current)
      await Promise.all([begun, eventually('the challenge', () => bed.pebble.counts.validations > 1)])
      await leader.kill()
      await eventually('the renewal', () => bed.pebble.counts.certificates > 1)
      await leader.restart()
      await eventually('the new certificate at each proxy', async () => {
        const served = await Promise.all(Array.from({ length: 8 }, certificate))
        return served.every((one) => one.serialNumber !== current.serialNumber)
      })
      // If the leader dies while it answers the authority, that validation fails and needs another order.
      const orders = 2 + (bed.pebble.log().match(/set INVALID by completed challenge/g)?.length ?? 0)
      assert.deepEqual(bed.pebble.counts, { orders, validations: orders, certificates: 2 })
    } finally {
      const { failures } = await end()
      assert.deepEqual(failures, [], `${failures[0]?.text}\n${await bed.logs()}`)
    }
  })

  test('the site stays up without any skepd', async () => {
    await Promise.all(bed.hosts.map((one) => bed.swarm.skepd(one).kill()))
    for (const one of bed.hosts) assert.equal(await bed.curl(one, shop), `shop ${clientAddress} https / 0\n`)
    await Promise.all(bed.hosts.map((one) => bed.swarm.skepd(one).restart()))
    await eventually('the swarm to recover', async () => (await bed.skep('status')).code === 0)
  })

  test('a secret brings a wildcard certificate, and a route without tasks gets 503', async () => {
    const root = newImportedRoot()
    const rootFile = join(host(1).dir, 'own-root.pem')
    writeFileSync(rootFile, root.certPem + readFileSync(bed.pebble.rootFile, 'utf8'))
    await bed.docker('secret create own -', newServerPem(root, ['*.own.test']))
    await bed.docker(
      'service create -d --name idle --replicas 0 -l skep.http=idle.test:80 -l skep.http.tls=off site',
    )
    await bed.docker(
      'service create -d --name own -e NAME=own -l skep.http=a.own.test:8080 -l skep.http.tls=secret:own site',
    )
    await eventually('the page', async () =>
      (await bed.curl(host(3), '--cacert', rootFile, 'https://a.own.test')).startsWith('own '),
    )
    assert.equal(await bed.curl(host(3), 'http://idle.test'), 'no available server\n')
  })

  test('a deployment fails if its label has the wrong port', async () => {
    const { code, stdout, stderr } = await bed.deploy('shop', 'shop.test:81', { replicas: 1, timeout: '40s' })
    assert.match(stdout + stderr, /listens on 8080 and 9090, not on 81/)
    assert.ok(code !== 0 && !stdout.includes(shop), stdout)
    succeeded(await bed.deploy('shop', 'shop.test:8080', { replicas: 3 }))
  })

  test('the status names a proxy that hangs, until it has loaded its routes', async () => {
    const [{ docker } = assert.fail('no proxy')] = await bed.hostsOf('skep-http')
    const id = (await docker.ok('ps -ql --filter label=com.docker.swarm.service.name=skep-http')).trim()
    const isNamed = async () => (await bed.skep('status')).stdout.includes('does not load its routes')
    await docker.ok(`kill -s STOP ${id}`)
    await bed.docker('service rm idle')
    await eventually('the problem', isNamed)
    await docker.ok(`kill -s CONT ${id}`)
    await eventually('its end', async () => !(await isNamed()))
  })

  test('another proxy serves the clients of one that is paused or stopped', async (t) => {
    const [victim = assert.fail('no proxy')] = await bed.hostsOf('skep-http')
    const [id] = await victim.containersOf('skep-http')
    for (const [freeze, thaw, problem] of [
      ['pause', 'unpause', 'the container is paused'],
      ['kill -s STOP', 'kill -s CONT', 'the proxy on'],
    ] as const) {
      const isNamed = async () => (await bed.skep('status')).stdout.includes(problem)
      const end = bed.post('shop.test')
      await bed.serves(shop)
      await victim.docker.ok(`${freeze} ${id}`)
      const frozenAtMs = performance.now()
      await eventually('the problem', isNamed)
      const { failures } = await end()
      const lastMs = Math.max(frozenAtMs, ...failures.map(({ endMs }) => endMs)) - frozenAtMs
      t.diagnostic(`${freeze}: ${failures.length} POSTs failed, the last one after ${Math.round(lastMs)} ms`)
      assert.doesNotMatch(failures.map(({ text }) => text).join(), /AbortError/)
      await bed.serves(shop)
      await victim.docker.ok(`${thaw} ${id}`)
      await eventually('its end', async () => !(await isNamed()))
    }
  })

  test('skep http on starts a proxy that was scaled to 0', async () => {
    await bed.docker('service scale -d skep-http=0')
    succeeded(await bed.turnOn())
    await bed.serves(shop)
  })

  test("a user's own Traefik gets the routes beside those of its labels", async () => {
    succeeded(await bed.skep('http', 'off'))
    const { Id } = JSON.parse(
      (
        await bed.swarm
          .skepd(bed.via)
          .request('POST', '/networks/create', { body: { Name: 'proxy', Driver: 'overlay' } })
      ).text,
    ) as { Id: string }
    const labels =
      '-l traefik.http.routers.old.rule=Host(`old.test`) -l traefik.http.services.old.loadbalancer.server.port=8080'
    await bed.docker(`service create -d --name old --network proxy -e NAME=old ${labels} site`)
    const Source = '/var/run/docker.sock'
    const { Args = [] } = proxySpec({ image: 'site' }).TaskTemplate?.ContainerSpec ?? {}
    await bed.createProxy(
      {
        Name: 'mine',
        Labels: { 'skep.http.proxy': 'true', 'skep.api': 'discover' },
        TaskTemplate: { Networks: [{ Target: Id }] },
      },
      {
        Args: [...Args, '--providers.swarm.network=proxy', '--providers.swarm.refreshSeconds=1'],
        Mounts: [{ Type: 'bind', Source, Target: Source }],
      },
    )
    await bed.serves(shop)
    await bed.serves('http://old.test')
    await bed.docker('service rm mine')
    // The next test needs a host that forwards its clients.
    succeeded(await bed.turnOn('--replicas', '2'))
  })

  test('after a host with a proxy and a task loses power, the others answer before it counts as down', async (t) => {
    await bed.serves(shop)
    const withTask = await bed.hostsOf('shop_web')
    const victim = (await bed.hostsOf('skep-http')).find((one) => withTask.includes(one))
    assert.ok(victim)
    bed.via = others(victim)[0] ?? victim
    const post = () => bed.post('shop.test', { hosts: others(victim) })
    // Browsers keep their connections, and wait long. Some of these lead to the victim's proxy.
    const ends = [1, 2, 3].map(post)
    await wait(1000)
    victim.cut('both')
    const lostAtMs = performance.now()
    await victim.losePower()
    await eventually('a hundred requests without a failure', async () => {
      for (let sent = 0; sent < 100;) {
        const end = post()
        await wait(1000)
        const report = await end()
        if (report.failures.length > 0) return false
        sent += report.sent
      }
      return true
    })
    const failures = (await Promise.all(ends.map((end) => end()))).flatMap((report) => report.failures)
    const lastMs = Math.max(lostAtMs, ...failures.map(({ endMs }) => endMs)) - lostAtMs
    t.diagnostic(`${failures.length} POSTs failed, the last one ${Math.round(lastMs)} ms after the loss`)
    // Without a reset, a client waits until its own timeout.
    assert.deepEqual(
      failures.filter(({ text }) => text.includes('AbortError')),
      [],
    )
    assert.doesNotMatch(await bed.docker('node ls --format {{.Status}}'), /Down/)
  })
})
