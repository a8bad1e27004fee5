// No task is reachable more widely than its own release says. Follows a write through the managers' tables to a node's plan.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpsOnManager } from '../../../src/features/https/manager/index.js'
import { collectSites } from '../../../src/features/https/manager/proxy-state.js'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { NetworkIndex } from '../../../src/manager/dispatcher/networks/network-index.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { newTask } from '../../../src/manager/orchestrator/task.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import {
  haveMoved,
  listIngressPorts,
  listMeshAddresses,
} from '../../../src/worker/dataplane/plan/published.js'
import { parseIptables } from '../../../src/worker/dataplane/user-rules/iptables-listing.js'
import { settle } from '../../lib/fakes/simulated-env.js'
import { aSpec, Fixture } from '../manager/control/fixture.js'
import { listAccessRuleIds } from '../../../src/model/services/sites.js'

type Labels = Readonly<Record<string, string>>

const release = (Image: string, Labels: Labels = {}, PublishedPort = 8060, TargetPort = 80) =>
  aSpec({ Labels, EndpointSpec: { Ports: [{ PublishedPort, TargetPort }] } }, { Image })
const at = (addresses: string) => ({ 'skep.publish-addr': addresses })
const loopback = at('127.0.0.1')
/** The host's firewall restricts the port, so it has IPv6 only if a label says so. */
const userRules = parseIptables('ip', ['-A DOCKER-USER ! -s 192.0.2.0/24 -p tcp -m tcp --dport 8060 -j DROP'])

/** Creates a service with the task `old`. The test takes the orchestrator's part. All tasks run on the node `far`. */
async function aService(first: ServiceSpec) {
  const f = new Fixture({ parts: [httpsOnManager] })
  const { view } = f.store
  const index = new NetworkIndex(view, 0)
  f.store.watch((commit) => void index.onCommit(commit))
  new LoopRunner(f.env, f.store, [createAllocatorLoop]).start()
  async function settled(write: Promise<unknown>): Promise<void> {
    await write
    for (let turn = 0; turn < 10; turn++) await f.env.advanceAsync(0).then(settle)
  }
  await f.addCluster()
  await settled(f.addIngress())
  await settled(
    f.write((tx) => tx.create('networks', { id: 'back', spec: { Name: 'back', Driver: 'overlay' } })),
  )
  for (const Name of ['ann', 'ann-bob', 'eve']) {
    const lines = Name.split('-').map((user) => `${user}:$2y$05$${Name.replace('-', '').padEnd(53, 'a')}`)
    await f.control.createSecret({ spec: { Name, Data: btoa(lines.join('\n')) } })
  }
  const service = await f.addService(first)
  let slot = 0
  async function start(id: string): Promise<void> {
    const task = newTask(
      f.env,
      undefined,
      f.service(service.id),
      { slot: ++slot },
      { desiredState: TaskState.Running },
    )
    await settled(f.write((tx) => tx.create('tasks', { ...task, id })))
    const status = { ...task.status, state: TaskState.Running }
    await settled(f.write((tx) => tx.update('tasks', id, { nodeId: 'far', status })))
  }
  await start('old')

  /** Returns the published ports of another node, each with the IDs of its tasks. */
  function plan() {
    const ingress = index.table('ingressid') ?? assert.fail()
    const nodes = new Map([['far', { id: 'far', index: 2, addr: '192.0.2.2' }]])
    const input = {
      nodeId: 'near',
      nodes,
      silent: new Set<string>(),
      gatewayEndpoints: [],
      router: '',
      ipv6: false,
      userRules,
    }
    // The plan caches by identity, and the index changes its table in place.
    const { network, endpoints, services } = ingress
    return listIngressPorts({ ...input, ingress: { network, endpoints, services } }).map((port) => ({
      ...port,
      tasks: [...endpoints.values()]
        .filter((one) => port.targets.includes(listMeshAddresses(network, one, false)[0] ?? ''))
        .map(({ id }) => id),
    }))
  }
  return {
    view,
    index,
    start,
    plan,
    /** Describes each port, such as `8060 at eth0 & 10.0.0.0/8: old`. */
    ports: () =>
      plan().map(({ port, at, limits = [], isIpv4Only, tasks }) => {
        const everywhere = isIpv4Only ? 'IPv4' : 'all'
        return `${port} at ${[at, ...limits].join(' & ') || everywhere}: ${tasks.join()}`
      }),
    write: f.write.bind(f),
    update: (spec: ServiceSpec) => settled(f.update(service, spec)),
    rollBack: () => settled(f.update(service, f.service(service.id).spec, { rollback: 'previous' })),
    stop: (id: string) =>
      settled(f.write((tx) => tx.update('tasks', id, { desiredState: TaskState.Shutdown }))),
  }
}

for (const [before, after, meanwhile, atLast] of [
  [loopback, {}, '127.0.0.1 & 0.0.0.0,::1', 'IPv4'],
  [loopback, at('0.0.0.0,::'), '127.0.0.1', 'all'],
  [at('8060=127.0.0.1'), at('9000=127.0.0.1,10.0.0.0/8'), '10.0.0.0/8 & 127.0.0.1', '10.0.0.0/8'],
  [at('eth1'), at('10.0.0.0/8'), '10.0.0.0/8 & eth1', '10.0.0.0/8'],
  [{}, at('0.0.0.0,::'), 'IPv4', 'all'],
  [at('0.0.0.0,::'), loopback, '127.0.0.1', '127.0.0.1'],
] as const) {
  const change = `from ${JSON.stringify(before)} to ${JSON.stringify(after)}`
  test(`a new release's port is open only where both allow it, until the old task stops: ${change}`, async () => {
    const { update, start, stop, ports, plan } = await aService(release('one', before))
    await update(release('two', after))
    assert.deepEqual(ports(), [`8060 at ${meanwhile}: old`])
    await start('new')
    assert.deepEqual(ports(), [`8060 at ${meanwhile}: old,new`])
    const mixed = plan()
    await stop('old')
    assert.deepEqual(ports(), [`8060 at ${atLast}: new`])
    assert.equal(haveMoved(mixed, plan()), meanwhile !== atLast)
  })

  test(`a change of only the label takes effect at once: ${change}`, async () => {
    const { update, ports } = await aService(release('one', before))
    await update(release('one', after))
    assert.deepEqual(ports(), [`8060 at ${atLast}: old`])
  })
}

test('a task keeps the label that it had last, not the one that it started with', async () => {
  const [all, open] = [at('0.0.0.0,::'), '8060 at all: old']
  const closed = await aService(release('one', all))
  await closed.update(release('one', loopback))
  await closed.update(release('two', all))
  assert.deepEqual(closed.ports(), ['8060 at 127.0.0.1: old'])
  await closed.update(release('one', all))
  assert.deepEqual(closed.ports(), [open])

  const opened = await aService(release('one', loopback))
  await opened.update(release('one', all))
  await opened.update(release('two', all))
  assert.deepEqual(opened.ports(), [open])
})

test('a rollback does not open the release that it replaces', async () => {
  const { update, start, stop, rollBack, ports } = await aService(release('one', at('0.0.0.0,::')))
  await update(release('two', loopback))
  await start('new')
  await rollBack()
  assert.deepEqual(ports(), ['8060 at 127.0.0.1: old,new'])
  await stop('new')
  assert.deepEqual(ports(), ['8060 at all: old'])
})

test('a published number leads only to the tasks whose release has it', async () => {
  const { update, start, ports } = await aService(release('one', loopback))
  await update(release('two', at('0.0.0.0,::'), 80))
  await start('new')
  assert.deepEqual(ports(), ['80 at all: new', '8060 at 127.0.0.1: old'])
})

test("an address for a container's port follows the task when the port gets another target", async () => {
  const labels = at(':80=127.0.0.1,0.0.0.0,::')
  const { update, ports } = await aService(release('one', labels))
  await update(release('two', labels, 8060, 443))
  assert.deepEqual(ports(), ['8060 at 127.0.0.1: old'])
})

test('a task keeps its ingress mode', async () => {
  const local = await aService(release('one', { 'skep.ingress': 'local' }))
  await local.update(release('two'))
  await local.start('new')
  assert.deepEqual(local.ports(), ['8060 at IPv4: new'])

  const { update, start, stop, plan } = await aService(release('one'))
  await update(release('two', { 'skep.ingress': 'snat' }))
  await start('new')
  assert.equal(plan()[0]?.hidesClient, false)
  await stop('old')
  assert.equal(plan()[0]?.hidesClient, true)
})

test('an address is refused for a port in host mode, which is open at all addresses', async () => {
  const { update } = await aService(release('one', loopback))
  const inHostMode = { PublishedPort: 8061, TargetPort: 80, PublishMode: 'host' }
  const both = [inHostMode, { PublishedPort: 8060, TargetPort: 80 }]
  const refusal = /cannot limit port 8061, because a port in host mode is open/
  await assert.rejects(update(aSpec({ Labels: loopback, EndpointSpec: { Ports: [inHostMode] } })), refusal)
  await assert.rejects(
    update(aSpec({ Labels: at('8061=127.0.0.1'), EndpointSpec: { Ports: both } })),
    refusal,
  )
  await update(aSpec({ Labels: loopback, EndpointSpec: { Ports: both } }))
})

test("nodes learn which aliases a task's release lacks", async () => {
  const named = (...Aliases: string[]) => aSpec({}, {}, { Networks: [{ Target: 'back', Aliases }] })
  const { update, start, index } = await aService(named('api', 'first'))
  await update(named('api', 'second'))
  await start('new')
  const missing = ['old', 'new'].map((id) => index.table('back')?.endpoints.get(id)?.missingAliases)
  assert.deepEqual(missing, [['second'], ['first']])
})

const allow = (list: string) => ({ 'skep.http.allow': list })
const auth = (secret: string) => ({ 'skep.http.auth': `secret:${secret}` })

for (const [before, after, meanwhile, atLast] of [
  [allow('10.1.0.0/16'), allow('10.0.0.0/8'), '10.1.0.0/16: old', '10.0.0.0/8'],
  [allow('10.1.0.0/16,192.0.2.0/24'), allow('10.0.0.0/8'), '10.1.0.0/16: old', '10.0.0.0/8'],
  [allow('10.0.0.0/8'), allow('10.1.0.0/16'), '10.1.0.0/16: old', '10.1.0.0/16'],
  [allow('10.0.0.0/8'), {}, '10.0.0.0/8: old', 'all'],
  [allow('192.0.2.0/24'), allow('10.0.0.0/8'), '10.0.0.0/8: ', '10.0.0.0/8'],
  [auth('ann'), auth('ann-bob'), 'ann: old', 'ann,bob'],
  [auth('ann-bob'), auth('ann'), 'ann: old', 'ann'],
  [auth('ann'), auth('eve'), 'eve: ', 'eve'],
  [auth('ann'), {}, 'ann: old', 'all'],
] as const)
  test(`a site's old task gets only the clients of both releases: from ${JSON.stringify(before)} to ${JSON.stringify(after)}`, async () => {
    const site = (labels: Labels) => aSpec({ Labels: { 'skep.http': 'a.test:80', ...labels } })
    const { update, start, stop, view } = await aService(site(before))
    function admitted(): string {
      const { allow, auth, accessRules = [] } = collectSites(view).services[0] ?? assert.fail()
      const clients = allow ?? auth?.map((line) => line.split(':')[0]) ?? ['all']
      const routed = view.tasks
        .list()
        .filter(({ desiredState }) => desiredState === TaskState.Running)
        .filter(({ serviceAnnotations }) =>
          listAccessRuleIds(serviceAnnotations.labels).every((id) => accessRules.includes(id)),
        )
      return `${clients.join()}: ${routed.map(({ id }) => id).join()}`
    }
    await update(site(after))
    assert.equal(admitted(), meanwhile)
    await start('new')
    await stop('old')
    assert.equal(admitted(), `${atLast}: new`)
  })

test('an old task gets no requests once its users are unknown', async () => {
  const site = (secret: string) => aSpec({ Labels: { 'skep.http': 'a.test:80', ...auth(secret) } })
  const { update, view, write } = await aService(site('ann'))
  await update(site('ann-bob'))
  await write((tx) => tx.remove('secrets', view.secrets.by('name', 'ann')[0]?.id ?? ''))
  assert.deepEqual(collectSites(view).services[0]?.accessRules, listAccessRuleIds(auth('ann-bob')))
})
