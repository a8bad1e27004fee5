// Clients poll throughout updates that change who may reach a service. Each release answers with its name, and one whose
// name begins with `closed` excludes the strangers.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { request, type RequestOptions } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, test, type TestContext } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { connectInside } from '../../../src/worker/dataplane/ports/namespace-sockets.js'
import { eventually } from '../../lib/eventually.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'
import { needs } from '../../lib/needs.js'

/** Sends one request. @returns the name of the release that has answered, or else the reason why none has. */
type Client = () => Promise<string>

/** @param from a process in the client's network namespace. */
function client(
  from: { readonly initPid: number },
  address: string,
  port: number,
  options: RequestOptions = {},
): Client {
  return () =>
    new Promise<string>((resolve, reject) => {
      const createConnection = () => connectInside(`/proc/${from.initPid}/ns/net`, address, port)
      const signal = AbortSignal.timeout(10_000)
      request({ ...options, createConnection, signal }, (response) => {
        const { statusCode } = response
        text(response).then(
          (body) => resolve(statusCode === 200 ? body.replace(/ .*/s, '') : `failed: ${statusCode}`),
          reject,
        )
      })
        .on('error', reject)
        .end()
    }).catch((error: unknown) => `failed: ${String(error)}`)
}

/** Polls until the test ends, and checks all answers then. Both releases of each update admit the friend. */
function poll(t: TestContext, strangers: readonly Client[], friend?: Client): void {
  const over = new AbortController()
  const count = async (clients: readonly Client[]) => {
    const answers = new Map<string, number>()
    const loops = clients.map(async (ask) => {
      while (!over.signal.aborted) {
        const response = (await ask()).replace(/ [\d.]+:\d+.*/, '')
        answers.set(response, (answers.get(response) ?? 0) + 1)
        await wait(15)
      }
    })
    await Promise.all(loops)
    return answers
  }
  const counts = Promise.all([count(strangers), count(friend ? [friend] : [])])
  t.after(async () => {
    over.abort()
    const [ofStrangers, ofFriend] = await counts
    t.diagnostic(`strangers: ${JSON.stringify([...ofStrangers])}, friend: ${JSON.stringify([...ofFriend])}`)
    assert.deepEqual(
      [...ofStrangers].filter(([name]) => name.startsWith('closed')),
      [],
    )
    assert.deepEqual(
      [...ofFriend].filter(([name]) => name.startsWith('failed')),
      [],
    )
  })
}

const gets = (ask: Client, name: string) =>
  eventually(`the answer ${name}`, async () => (await ask()).startsWith(name))

describe('strangers', { skip: needs(...siteNeeds) }, () => {
  let bed: SiteBed
  const outside = (number: number, port: number, options?: RequestOptions) =>
    client(bed.swarm.hosts.outside, bed.host(number).address, port, options)
  const local = (port: number) => client(bed.host(1), '127.0.0.1', port)
  const placement = { constraints: ['node.hostname!=node-3'] }
  const update_config = { monitor: '1s', parallelism: 1, delay: '1s' }
  const release = (NAME: string, more: object, labels = {}) => ({
    image: 'site',
    environment: { NAME },
    deploy: { replicas: 2, placement, update_config, labels },
    ...more,
  })
  const crashes = { entrypoint: ['sh', '-c', 'exit 1'] }
  /** Creates a service with the stock CLI. */
  const create = (name: string, release: string, flags: string) =>
    bed.docker(
      `service create -q --no-resolve-image --name ${name} -e NAME=${release} --replicas 2 --constraint node.hostname==node-1 --update-monitor 100ms --rollback-monitor 100ms --update-delay 1h --rollback-delay 2s ${flags} site`,
    )
  /** Replaces one of the two tasks. The other one stays for an hour. */
  async function updateHalf(name: string, flags: string): Promise<void> {
    await bed.docker(`service update -d ${name} --env-add NAME=open ${flags}`)
    await eventually('a task of each release', async () => {
      const running = (await bed.tasksOf(name)).filter(({ Status }) => Status.State === 'running')
      return new Set(running.map(({ Spec }) => Spec.ContainerSpec?.Env?.join())).size === 2
    })
  }
  const finish = (name: string) => bed.docker(`service update -q --update-delay 0s --env-add DONE=1 ${name}`)

  before(async () => {
    bed = await SiteBed.create('worker')
    await bed.createProxy({ Mode: { Replicated: { Replicas: 2 } } })
    await bed.serves('http://any.test/skep-health')
  })
  after(() => bed.stop())

  test('skep deploy opens a port only for the release that asks for it', async (t) => {
    const deploy = (services: object) => bed.deployCompose('port', { services })
    const open = { ports: ['8060:8080'] }
    succeeded(await deploy({ web: release('closed', { ports: ['127.0.0.1:8060:8080'] }) }))
    await gets(local(8060), 'closed')
    poll(t, [outside(1, 8060), outside(3, 8060)], local(8060))

    const depends_on = { migrate: { condition: 'service_completed_successfully' } }
    const migrate = { image: 'site', entrypoint: ['sh', '-c', 'sleep 2; exit 1'], deploy: { placement } }
    assert.notEqual((await deploy({ migrate, web: release('open', { ...open, depends_on }) })).code, 0)
    await bed.docker('service rm port_migrate')
    assert.notEqual((await deploy({ web: release('open', { ...open, ...crashes }) })).code, 0)
    await gets(local(8060), 'closed')
    succeeded(await deploy({ web: release('open', open) }))
    assert.equal(await outside(3, 8060)(), 'open')
    succeeded(await deploy({ web: release('closed-again', { ports: ['127.0.0.1:8060:8080'] }) }))
    succeeded(await bed.skep('rollback', 'port'))
    assert.equal(await outside(3, 8060)(), 'open')
  })

  test("Docker's CLI: labels take effect at once, and each task keeps those of its release", async (t) => {
    await create('labels', 'open-first', '-p 8061:8080 -l skep.publish-addr=127.0.0.1')
    await bed.docker('service update -d labels --label-rm skep.publish-addr')
    await gets(outside(2, 8061), 'open-first')
    await bed.docker('service rm labels')

    // The tasks have started with an open port.
    await create('cli', 'closed', '-p 8062:8080')
    await bed.docker('service update -d cli --label-add skep.publish-addr=lo')
    for (const number of [1, 2]) await gets(outside(number, 8062), 'failed')
    await gets(local(8062), 'closed')
    poll(t, [outside(1, 8062), outside(2, 8062)], local(8062))
    await updateHalf('cli', '--label-add skep.publish-addr=127.0.0.0/8,10.201.0.0/24')
    await gets(local(8062), 'open')
    await finish('cli')
    await gets(outside(2, 8062), 'open')
    // A rollback to an open release must not open the release that it replaces.
    await bed.docker(
      'service update -q cli --env-add NAME=closed-debug --label-add skep.publish-addr=127.0.0.1',
    )
    await bed.docker('service rollback -q cli')
    await gets(outside(2, 8062), 'open')
  })

  test('a new number, other nodes and IPv6 lead only to the release that has them', async (t) => {
    await create('number', 'closed', '-p 8063:8080')
    await create('mode', 'closed', '-p 8065:8080 -l skep.ingress=local')
    await create('family', 'closed', '-p 8066:8080 -l skep.publish-addr=0.0.0.0')
    const overIpv6 = async () =>
      (await bed.swarm.outside.isRefused(bed.host(1).address6, 8066)) ? 'failed' : 'connected'
    for (const port of [8063, 8065, 8066]) await gets(outside(1, port), 'closed')
    poll(t, [outside(1, 8064), outside(2, 8065)], outside(1, 8066))
    await updateHalf('number', '--publish-rm 8080 --publish-add 8064:8080')
    await updateHalf('mode', '--label-rm skep.ingress')
    await updateHalf('family', '--label-rm skep.publish-addr')
    await gets(outside(1, 8064), 'open')
    await gets(outside(2, 8065), 'open')
    await gets(outside(1, 8066), 'open')
    assert.equal(await outside(1, 8063)(), 'closed')
    assert.equal(await overIpv6(), 'failed')
    await finish('family')
    await gets(overIpv6, 'connected')
    await bed.docker('service rm number mode')
  })

  const site = (routes: string, labels: object) => ({
    'skep.http': routes,
    'skep.http.tls': 'off',
    ...labels,
  })

  test('a wider allow list and a new domain lead to no task of the old release', async (t) => {
    const friend = client(bed.host(3), bed.host(1).address, 80, { headers: { Host: 'a.test' } })
    const [stranger, onNewDomain] = ['a.test', 'b.test'].map((Host) => outside(2, 80, { headers: { Host } }))
    assert.ok(stranger && onNewDomain)
    const deploy = (name: string, routes: string, allow: string, more = {}) =>
      bed.deployCompose('allow', {
        services: { web: release(name, more, site(routes, { 'skep.http.allow': allow })) },
      })
    succeeded(await deploy('closed', 'a.test:8080', bed.host(3).address))
    await gets(friend, 'closed')
    poll(t, [stranger, onNewDomain], friend)
    const wider = ['a.test:8080,b.test:8080', `${bed.host(3).address},10.201.0.254`] as const
    assert.notEqual((await deploy('open', ...wider, crashes)).code, 0)
    succeeded(await deploy('open', ...wider))
    assert.deepEqual([await stranger(), await onNewDomain()], ['open', 'open'])
  })

  test('neither does a new user, or a removed password', async (t) => {
    const as = (auth?: string) => outside(1, 80, { headers: { Host: 'c.test' }, ...(auth && { auth }) })
    const file = join(bed.via.dir, 'users')
    const hash = createHash('sha1').update('sesame').digest('base64')
    const deploy = (name: string, users: readonly string[]) => {
      if (users.length > 0) writeFileSync(file, users.map((user) => `${user}:{SHA}${hash}`).join('\n'))
      const labels = site('c.test:8080', users.length > 0 ? { 'skep.http.auth': 'secret:auth_users' } : {})
      return bed.deployCompose('auth', {
        services: { web: release(name, {}, labels) },
        secrets: { users: { file } },
      })
    }
    succeeded(await deploy('closed', ['ann']))
    const anonymous = async () => (await as()()).replace('for-bob', 'closed')
    poll(t, [as('bob:sesame'), anonymous], as('ann:sesame'))
    succeeded(await deploy('for-bob', ['ann', 'bob']))
    assert.equal(await as('bob:sesame')(), 'for-bob')
    succeeded(await deploy('open', []))
    assert.equal(await anonymous(), 'open')
  })

  test("odd methods and protocols add few series to a proxy's counters", async (t) => {
    const web = release('open', {}, site('d.test:8080', {}))
    succeeded(await bed.deployCompose('odd', { services: { web } }))
    const [host] = await bed.hostsOf('skep-http')
    assert.ok(host)
    const methods = [
      'GET',
      'HEAD',
      'POST',
      'PUT',
      'DELETE',
      'OPTIONS',
      'PATCH',
      'TRACE',
      'PRI',
      'PURGE',
      'MKCOL',
    ]
    const protocols = [
      {},
      { Accept: 'text/event-stream' },
      { Connection: 'upgrade', Upgrade: 'websocket' },
      { 'Content-Type': 'application/grpc' },
      { 'Content-Type': 'application/grpc-web' },
    ]
    for (const method of methods)
      for (const headers of protocols)
        for (const path of ['/', '/skep-health'])
          await outside(host.number, 80, { method, path, headers: { Host: 'd.test', ...headers } })()
    assert.equal(await outside(host.number, 80, { method: 'MKCOL', headers: { Host: 'd.test' } })(), 'open')

    const [proxy = ''] = await host.containersOf('skep-http')
    const key = `$(grep -om1 'Skep-Key., .[0-9a-f]*' /etc/skep-http/routes.yml | tail -c 33)`
    const metrics = await host.shellIn(
      proxy,
      `wget -Y off -qO- --header "Skep-Key: ${key}" http://127.0.0.1/skep-metrics`,
    )
    const series = metrics.split('\n').filter((line) => line.startsWith('traefik_router_requests_total'))
    t.diagnostic(`${metrics.length} bytes, ${series.length} series of routers`)
    assert.deepEqual(
      series.filter((line) => /skep-(health|odd)/.test(line)),
      [],
    )
    // Eight methods with and without an event stream, a WebSocket, and two kinds of gRPC. Without the limit, 50.
    assert.equal(series.filter((line) => /router="site-\w+-d-test/.test(line)).length, 19)
  })
})
