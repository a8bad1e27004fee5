import assert from 'node:assert/strict'
import { BlockList, isIPv6 } from 'node:net'
import { test } from 'node:test'
import { proxySpec, type ProxyOptions } from '../../../../src/features/https/cli/proxy-service.js'
import { httpsOnManager } from '../../../../src/features/https/manager/index.js'
import {
  findMissingProtections,
  findTrustedNodes,
} from '../../../../src/features/https/manager/open-sites.js'
import { collectSites } from '../../../../src/features/https/manager/proxy-state.js'
import { findProxyWarnings } from '../../../../src/features/https/manager/problems.js'
import { buildTraefikConfig } from '../../../../src/features/https/worker/traefik-config.js'
import { createFootprintEstimator, totalBytes } from '../../../../src/features/https/manager/site-memory.js'
import type { Node, TaskStatus } from '../../../../src/model/objects.js'
import { parseRoutes } from '../../../../src/model/services/sites.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { aSpec, Fixture } from '../../manager/control/fixture.js'

const times = <T>(length: number, item: (at: number) => T) => Array.from({ length }, (_, at) => item(at))
const allow = (list = '192.0.2.7') => ({ 'skep.http.allow': list })
const auth = (secret = 'ann') => ({ 'skep.http.auth': `secret:${secret}` })

/** Returns a service of the stack that its name begins with. */
const site = (Name: string, routes: readonly string[], labels = {}, Replicas = 1) =>
  aSpec({
    Name,
    Labels: {
      [stackLabel]: Name.split('_')[0] ?? '',
      'skep.http': routes.map((one) => `${one}:80`).join(),
      ...labels,
    },
    Mode: { Replicated: { Replicas } },
  })

async function swarm(options: ProxyOptions = {}) {
  const f = new Fixture({ parts: [httpsOnManager] })
  await f.addCluster()
  await f.addIngress()
  const addNode = (id: string, ...addresses: string[]) =>
    f.addNode(id, {
      dataPath: { addr: '', gateway: '172.18.0.1', hostAddresses: ['172.18.0.1', ...addresses] },
    })
  await addNode('a', '10.0.0.1', 'fd00::1')
  for (const Name of ['ann', 'bob'])
    await f.control.createSecret({ spec: { Name, Data: btoa(`${Name}:$2y$05$${'a'.repeat(53)}`) } })
  const proxy = await f.addService(proxySpec(options))
  const runProxy = async (more: Partial<TaskStatus>) => {
    const status = { state: TaskState.Running, timestampMs: 5, message: '', ...more }
    const task = aTask({
      id: 't',
      serviceId: proxy.id,
      nodeId: 'a',
      spec: proxy.spec.TaskTemplate ?? {},
      status,
    })
    await f.write((tx) => tx.create('tasks', newObject(task)))
    return status
  }
  const setProxy = (next: ProxyOptions) => f.update(proxy, proxySpec(next, f.service(proxy.id).spec))
  return { f, view: f.store.view, proxy, addNode, runProxy, setProxy }
}

test('a proxy that is away is a problem only for a protection that it lacks, and while it may serve', async () => {
  const { f, view, addNode, runProxy } = await swarm()
  const both = { ...allow('10.0.0.0/8'), ...auth() }
  const web = await f.addService(site('web', ['a.test'], both))
  const status = await runProxy({ proxy: { protections: collectSites(view).protections } })
  const goDown = (more: Partial<Node['status']> = {}) =>
    f.write((tx) => tx.update('nodes', 'a', { status: { state: 'down', message: '', addr: '', ...more } }))
  const missing = () =>
    findMissingProtections({ view }).map(({ text }) => text.replace(/^the proxy on a .* current /, ''))
  await goDown()
  await addNode('b', '10.0.0.2')
  for (const [spec, expected] of [
    [site('web', ['a.test'], both, 3), []],
    [site('web', ['a.test'], auth()), []],
    [site('web', ['b.test']), []],
    [site('web', ['a.test', 'b.test'], both), ['allow list', 'passwords']],
    [site('web', ['a.test'], { ...both, ...allow() }), ['allow list']],
    [site('web', ['a.test'], { ...both, ...auth('bob') }), ['passwords']],
  ] as const) {
    await f.update(web, spec)
    assert.deepEqual(missing(), expected, JSON.stringify(spec.Labels))
  }
  await f.write((tx) => tx.update('tasks', 't', { status: { ...status, state: TaskState.Orphaned } }))
  assert.deepEqual(missing(), ['passwords'])
  await goDown({ wasAnnounced: true })
  assert.deepEqual(missing(), [], 'its host has shut down')
  await goDown({ sinceMs: 6 })
  assert.deepEqual(missing(), [], 'its node has been back since')
})

test("an allow list admits a node's address only by itself, and a gateway never", async () => {
  const nodes = ['10.0.0.1', 'fd00::1', '172.18.0.1']
  const others = ['10.0.0.0', '10.0.0.2', '10.255.255.255', 'fd00::2', '172.18.0.2']
  const familyOf = (address: string) => (isIPv6(address) ? 'ipv6' : 'ipv4')
  const admitted = async (text: string) => {
    const { f, view } = await swarm()
    await f.addService(site('web', ['a.test'], allow(text)))
    const list = new BlockList()
    for (const subnet of collectSites(view).services[0]?.allow ?? assert.fail()) {
      const [base = '', length] = subnet.split('/')
      list.addSubnet(base, Number(length), familyOf(base))
    }
    return [...nodes, ...others, '11.0.0.0'].filter((address) => list.check(address, familyOf(address)))
  }
  assert.deepEqual(await admitted('10.0.0.0/24,fd00::/8,10.0.0.0/8,172.16.0.0/12'), others)
  assert.deepEqual(await admitted(`10.0.0.0/31,${nodes.join()}`), ['10.0.0.1', 'fd00::1', '10.0.0.0'])
  assert.deepEqual(await admitted('172.18.0.1'), [])
})

test('a trusted subnet with a node is refused, and a node that joins one is a problem', async () => {
  const { view, addNode, setProxy } = await swarm()
  await assert.rejects(setProxy({ trust: '10.0.0.0/8' }), /--trust 10.0.0.0\/8 includes 10.0.0.1 of a/)
  await assert.rejects(setProxy({ proxyProtocol: '172.16.0.0/12' }), /--proxy-protocol .* 172.18.0.1/)
  await setProxy({ trust: '10.0.0.0/30,10.0.0.1' })
  assert.deepEqual(findTrustedNodes(view), [])
  await addNode('b', '10.0.0.2')
  assert.match(findTrustedNodes(view)[0]?.text ?? '', /includes 10.0.0.2 of b/)
  assert.deepEqual(collectSites(view).trusted, ['10.0.0.0/32', '10.0.0.3/32', '10.0.0.1/32'])
  await setProxy({ image: 'traefik:v3.9' })
})

test('the status warns of a proxy that could drop aliases of headers, but lacks the flag', async () => {
  for (const image of ['traefik:latest', 'traefik:v3.8']) {
    const { view, proxy, runProxy } = await swarm({ image })
    await runProxy({ container: { containerId: 'c', pid: 1, exitCode: 0, proxyVersion: '3.8.3' } })
    assert.equal(findProxyWarnings(view, proxy).length, image.endsWith('latest') ? 1 : 0)
  }
})

const names = (of: number | string, count = 100) => times(count, (at) => `h${at}.s${of}.test`)
const longPaths = (host: string, count: number) => times(count, (at) => `${host}/${at}${'/a'.repeat(110)}`)
const plain = { 'skep.http.tls': 'off' }
const cdn = { trust: times(20, (at) => `198.51.${at}.0/24`).join() }
/** Each returns the next service of a stack. */
const expansions: Record<string, (at: number) => ServiceSpec> = {
  names: (at) => site(`big_${at}`, names(at)),
  redirects: (at) => site(`big_${at}`, [`s${at}.test`], { 'skep.http.redirect': names(at).join() }),
  'protected paths': (at) => site(`big_${at}`, longPaths(`s${at}.test`, 5), allow(), 0),
  passwords: (at) => site(`big_${at}`, names(at, 20), auth()),
  replicas: (at) => site(`big_${at}`, names(at, 20), {}, 300),
  'sticky clients': (at) => site(`big_${at}`, names(at, 3), { ...auth(), 'skep.lb': 'sourcehash' }, 20),
  wildcards: (at) =>
    at === 0
      ? site('big_0', longPaths('*.w.test', 2), { ...plain, ...allow() })
      : site(`big_${at}`, [`h${at}.w.test/other`], plain),
}

for (const [kind, next] of Object.entries(expansions))
  test(`${kind} fill a stack's room before the file is large, and the estimate has all routers`, async () => {
    const { f, view } = await swarm(cdn)
    await assert.rejects(async () => {
      for (let at = 0; at < 15; at++) await f.addService(next(at))
    }, /the sites of stack big would take .* may take 128/)
    const services = view.services.by('http', 'site')
    const endpoints = services.flatMap(({ id: serviceId, spec }) =>
      times(spec.Mode?.Replicated?.Replicas ?? 0, (at) => ({
        id: serviceId + at,
        serviceId,
        nodeId: 'a',
        addresses: ['10.0.4.1'],
        names: [],
        serving: true,
        routes: parseRoutes(spec.Labels),
      })),
    )
    const peers = { nodes: new Map([['a', { id: 'a', index: 1, addr: '' }]]), silent: new Set<string>() }
    const defaultCertificate = { chainPem: '', keyPem: '' }
    const { text } = buildTraefikConfig({
      sites: collectSites(view),
      endpoints,
      peers,
      key: '',
      defaultCertificate,
    })
    assert.ok(services.length > 1 && text.length < 4e6, `${services.length} services, ${text.length} bytes`)
    assert.ok(30_000 * text.split('"rule"').length < totalBytes(services.map(createFootprintEstimator(view))))
    await f.addService(site('other_web', names('other')))
  })

test("the room follows the proxy's memory, has a limit for all stacks, and never blocks a site that does not grow", async () => {
  const { f, setProxy } = await swarm()
  const big = (name: string, paths = 24, replicas = 1) =>
    site(name, longPaths(`${name}.test`, paths), allow(), replicas)
  for (const name of ['a', 'b', 'c']) await f.addService(big(name))
  await assert.rejects(f.addService(big('d')), /the sites of all stacks/)
  await setProxy({ memory: 2 ** 30 })
  const last = await f.addService(big('d', 40))
  await setProxy({ memory: 2 ** 29 })
  for (const paths of [40, 39]) await f.update(last, big('d', paths))
  await assert.rejects(f.update(last, big('d', 39, 2)), /stack d/)
  await assert.rejects(f.update(last, big('d', 39), { rollback: 'previous' }), /stack d/)
})
