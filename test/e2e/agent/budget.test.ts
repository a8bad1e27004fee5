import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test, type TestContext } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { groupBy } from '../../../src/env/group-by.js'
import { libc } from '../../../src/env/libc.js'
import { addTo } from '../../../src/env/maps.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { EngineProxy } from '../../lib/engines/engine-proxy.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { ProcessAccounting } from '../../lib/hosts/process-accounting.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import type { TrafficClient } from '../../lib/network/traffic.js'

/** The programs and engine calls that Skep's processes have run, by name. */
interface Work {
  readonly programs: readonly string[]
  readonly engineCalls: readonly string[]
  /** Those of `skep` to skepd, if they are counted. */
  readonly requests?: readonly string[]
}

/** Work with the bytes of the engine's responses, by call. */
interface MeasuredWork extends Work {
  readonly engineBytes: ReadonlyMap<string, number>
}

interface ServiceResponse {
  readonly Endpoint: { readonly VirtualIPs: readonly { readonly Addr: string }[] }
}

type Budget = { readonly [Kind in keyof Work]: number }

/**
 * Budgets for a task in an overlay network that already has a task on the node. A start runs 3 programs and makes 9
 * engine calls, and a stop 2 and 5. The margin covers work that ends late. Lower these numbers when you can. Counts that
 * depend on timing here, such as those of 30 tasks at once, have unit tests: `bench/README.md` lists them.
 */
const budgets = {
  start: { programs: 4, engineCalls: 10 },
  stop: { programs: 4, engineCalls: 6 },
  // An idle node runs programs only if the data plane's full comparison falls within the minute. All its engine calls
  // are periodic ones.
  idleMinute: { programs: 20, engineCalls: 30 },
  // The first deployment of `project` makes 20 requests, runs 24 programs and makes 85 engine calls. The margin covers
  // a slow machine, on which fewer changes share a call of `nft`, and markers are renewed meanwhile.
  deployment: { requests: 26, programs: 32, engineCalls: 104 },
  // Repeating it makes 15 requests, runs no program and makes 9 engine calls. The margin covers an idle node's work.
  unchanged: { requests: 15, programs: 20, engineCalls: 18 },
} satisfies Record<string, Budget>

const server = {
  image: 'whoami',
  stop_signal: 'SIGKILL',
  deploy: { update_config: { monitor: '100ms' } },
}
const healthcheck = { test: ['CMD', 'true'], interval: '1h' }
const migrated = {
  migrate: { condition: 'service_completed_successfully' },
  cache: { condition: 'service_started' },
}
/** The five services of `npm run bench -- --suite daily`, without a build. */
const project = {
  services: {
    web: { ...server, ports: ['8000:80'], healthcheck, depends_on: migrated },
    worker: { ...server, depends_on: migrated },
    migrate: {
      ...server,
      command: ['true'],
      restart: 'no',
      depends_on: { db: { condition: 'service_healthy' } },
    },
    db: { ...server, volumes: ['data:/data'], healthcheck },
    cache: server,
  },
  volumes: { data: {} },
}

/**
 * The only responses that grow with the host, and how often a project's life may read them whole. A new network must
 * not overlap any other, and a deployment looks for volumes that Compose has left.
 */
const wholeListings = new Map([
  ['GET /networks', 12],
  ['GET /volumes', 4],
])

/** Periodic work adds to some rounds, so the test uses the cheapest round. */
const rounds = 3
/** Periodic engine calls. They are not counted, because on a slow machine they occur in every round. */
const periodicCall = /^GET \/(_ping|info|version|plugins|images\/json)$/

suite('the work of a node', { skip: needs('cli', 'engine', 'nftables', 'accounting') }, () => {
  let hosts: Hosts
  let host: Host
  let accounting: ProcessAccounting
  let engine: EngineProxy
  let skepd: Skepd
  let client: TrafficClient
  const starts: Work[] = []
  const stops: Work[] = []

  before(async () => {
    hosts = await Hosts.create([{ engine: 'docker' }])
    host = hosts.host(1)
    await host.startEngine()
    accounting = await ProcessAccounting.start(host)
    // skepd refuses an engine whose socket is in another network namespace.
    engine = await libc.inNamespace(`/proc/${host.initPid}/ns/net`, () => EngineProxy.start(host.socketPath))
    skepd = await Skepd.start({ engine: engine.host, wrap: accounting.wrap })
    await call('POST', '/swarm/init', { ListenAddr: '0.0.0.0:2377', AdvertiseAddr: host.address })
    await call('POST', '/networks/create', { Name: 'app', Driver: 'overlay' })
    await run('first')
    client = await host.clientIn((await host.docker.ok('ps --quiet')).trim())
    assert.ok(accounting.ended().includes('nft'), 'the kernel counts the programs of skepd')
    for (let round = 0; round < rounds; round++) {
      starts.push(await workOf(() => start('next')))
      stops.push(await workOf(() => stop('next')))
    }
  })

  after(async () => {
    await client.stop()
    await skepd.kill()
    await skepd.stop()
    await engine.stop()
    await hosts.stop()
  })

  test('for the start of a task stays within its budget', (t) => {
    assertWithin(t, budgets.start, cheapest(starts))
  })

  test('for the stop of a task stays within its budget', (t) => {
    assertWithin(t, budgets.stop, cheapest(stops))
  })

  test('for a deployment stays within its budget', async (t) => {
    assertWithin(t, budgets.deployment, await deploy(t))
  })

  test('for an unchanged deployment stays within its budget', async (t) => {
    assertWithin(t, budgets.unchanged, await deploy(t))
  })

  test('for a project is the same on a full host', async (t) => {
    const alone = await workOf(() => deployAndRemove('early'))
    await fillHost()
    const amongMany = await workOf(() => deployAndRemove('late'))
    const { programs, engineCalls } = cheapest([alone])
    const budget = { programs: programs.length + 10, engineCalls: engineCalls.length + 15 }
    assertWithin(t, budget, cheapest([amongMany]))
    for (const [call, bytes] of amongMany.engineBytes) {
      if (periodicCall.test(call)) continue
      const aloneBytes = alone.engineBytes.get(call) ?? 0
      const listings = wholeListings.get(call)
      const allowed = listings === undefined ? 1.3 * aloneBytes + 10_000 : listings * (await countBytes(call))
      const text = `${call}: ${bytes} bytes, and ${aloneBytes} alone. The budget is ${Math.round(allowed)}`
      assert.ok(bytes <= allowed, text)
      t.diagnostic(text)
    }
  })

  test('still includes finding a second writer of a volume', async () => {
    const isReported = async () => (await call('GET', '/skep/v1/status')).includes('intruder')
    await host.docker.ok('run --detach --name intruder --volume others_one:/data whoami')
    await eventually('the report of the writer', isReported)
    await host.docker.ok('rm --force intruder')
    await eventually('the end of that report', async () => !(await isReported()))
  })

  test('in an idle minute of a full host asks the engine only the periodic questions', async (t) => {
    const work = await workOf(() => setTimeout(60_000))
    assertWithin(t, budgets.idleMinute, work)
    // The first renewal of a marker may read the containers that the last test has removed.
    assert.match(cheapest([work]).engineCalls.join(), /^(GET \/containers\/json)?$/)
  })

  async function countBytes(call: string): Promise<number> {
    return (await host.request('GET', call.slice('GET '.length))).text.length
  }

  /** Adds containers, volumes and networks of others, and then services with data. */
  async function fillHost(): Promise<void> {
    const create = async (path: string, body: object) => {
      const { status, text } = await host.request('POST', path, { body })
      assert.equal(status, 201, text)
    }
    for (let count = 0; count < 40; count++)
      await create('/containers/create', { Image: 'whoami', HostConfig: { Binds: [`other${count}:/data`] } })
    const names = ['one', 'two', 'three', 'four']
    const services = names.map((name) => [name, { ...server, volumes: [`${name}:/data`], networks: [name] }])
    const declared = Object.fromEntries(names.map((name) => [name, {}]))
    const others = { services: Object.fromEntries(services) as object, volumes: declared, networks: declared }
    await runSkep('deploy', '--file', writeProject(others), 'others')
  }

  async function deployAndRemove(name: string): Promise<void> {
    const services = { ...project.services, web: { ...project.services.web, ports: ['8001:80'] } }
    const removals = () => engine.calls.filter((made) => made.startsWith('DELETE /networks/')).length
    const earlier = removals()
    await runSkep('deploy', '--file', writeProject({ ...project, services }), name)
    await runSkep('down', '--yes', name)
    await eventually(`the removal of the network of ${name}`, () => removals() > earlier)
  }

  function writeProject(content: object): string {
    const file = join(host.dir, 'compose.yaml')
    writeFileSync(file, JSON.stringify(content))
    return file
  }

  async function runSkep(...args: string[]): Promise<void> {
    const { code, stderr } = await skep({ skepd }, args)
    assert.equal(code, 0, stderr)
  }

  async function deploy(t: TestContext): Promise<Work> {
    const proxy = await EngineProxy.start(skepd.socketPath)
    t.after(() => proxy.stop())
    const file = writeProject(project)
    const work = await workOf(async () => {
      const { code, stderr } = await skep({ skepd: proxy }, ['deploy', '--file', file, 'shop'])
      assert.equal(code, 0, stderr)
    })
    return { ...cheapest([work]), requests: proxy.calls }
  }

  async function call(method: string, path: string, body?: object): Promise<string> {
    const { status, text } = await skepd.request(method, path, { body })
    assert.ok(status < 300, text)
    return text
  }

  /** @returns the service's virtual IP, once the managers know that the task runs. */
  async function run(Name: string): Promise<string> {
    const ContainerSpec = { Image: 'whoami:latest', StopSignal: 'SIGKILL' }
    await call('POST', '/services/create', {
      Name,
      TaskTemplate: { ContainerSpec, Networks: [{ Target: 'app' }] },
    })
    const filters = encodeURIComponent(JSON.stringify({ service: [Name] }))
    await eventually(`${Name} to run`, async () =>
      (await call('GET', `/tasks?filters=${filters}`)).includes('"State":"running"'),
    )
    const { Endpoint } = JSON.parse(await call('GET', `/services/${Name}`)) as ServiceResponse
    return Endpoint.VirtualIPs[0]?.Addr.split('/')[0] ?? ''
  }

  /** Starts a task, and waits until its virtual IP works. Otherwise, the last kernel change would count for the stop. */
  async function start(name: string): Promise<void> {
    const address = await run(name)
    await eventually(`${name} to respond`, () => client.ask(address, 80))
  }

  /** Stops a task, and waits until its container is removed. */
  async function stop(name: string): Promise<void> {
    const removals = () => engine.calls.filter((made) => made.startsWith('DELETE /containers/')).length
    const earlier = removals()
    await call('DELETE', `/services/${name}`)
    await eventually(`the removal of ${name}`, () => removals() > earlier)
  }

  async function workOf(action: () => Promise<void>): Promise<MeasuredWork> {
    const [programs, calls] = [accounting.ended().length, engine.calls.length]
    engine.responseBytes.clear()
    await action()
    const engineBytes = new Map<string, number>()
    for (const [made, bytes] of engine.responseBytes) addTo(engineBytes, withoutIds(made), bytes)
    return {
      programs: accounting.ended().slice(programs),
      engineCalls: engine.calls.slice(calls).map(withoutIds),
      engineBytes,
    }
  }
})

const withoutIds = (call: string) =>
  call.replace(/^(\w+ \/(containers|exec|networks))\/(?!create|json)[^/]+/, '$1/ID')

function cheapest(works: readonly Work[]): Work {
  const shortest = (lists: readonly (readonly string[])[]) =>
    lists.reduce((a, b) => (b.length < a.length ? b : a))
  return {
    programs: shortest(works.map(({ programs }) => programs)),
    engineCalls: shortest(
      works.map(({ engineCalls }) => engineCalls.filter((call) => !periodicCall.test(call))),
    ),
  }
}

function assertWithin(t: TestContext, budget: Budget, work: Work): void {
  for (const kind of ['requests', 'programs', 'engineCalls'] as const) {
    const [done, limit] = [work[kind], budget[kind]]
    if (done === undefined || limit === undefined) continue
    const counts = Array.from(
      groupBy(done, (name) => name),
      ([name, all]) => `${all.length} × ${name}`,
    )
    const text = `${done.length} ${kind}, and the budget is ${limit}: ${counts.join(', ')}`
    assert.ok(done.length <= limit, text)
    t.diagnostic(text)
  }
}
