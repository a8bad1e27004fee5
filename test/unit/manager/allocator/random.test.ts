import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { isInSubnet, parseIp, parseIpSubnet } from '../../../../src/model/networks/ip.js'
import type { PortConfig, ServiceSpec, WithName } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import type { Tx, View } from '../../../../src/store/store.js'
import { aNetwork, aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { seededRandom, settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { seeds } from '../../../sim/seeds.js'

const created = { state: TaskState.New, timestampMs: 0, message: 'created' } as const

/** Makes random changes to a small cluster with tiny networks and few ports. */
class Chaos {
  readonly #random: () => number
  #next = 0

  constructor(seed: number) {
    this.#random = seededRandom(seed)
  }

  below(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  change(tx: Tx): void {
    const service = this.#pick(tx.services.list())
    const task = this.#pick(tx.tasks.list())
    const node = this.#pick(tx.nodes.list())
    switch (this.below(10)) {
      case 0:
        this.#createNetwork(tx)
        break
      case 1:
        this.#removeNetwork(tx)
        break
      case 2:
        tx.create('services', newObject(aService({ id: this.#id('s'), spec: this.#spec(tx) })))
        break
      case 3:
        if (service !== undefined) tx.update('services', service.id, { spec: this.#spec(tx) })
        break
      case 4:
        if (service !== undefined && this.below(3) === 0) tx.remove('services', service.id)
        break
      case 5:
      case 6:
        if (service !== undefined) {
          const spec = service.spec.TaskTemplate ?? {}
          tx.create(
            'tasks',
            newObject(aTask({ id: this.#id('t'), serviceId: service.id, spec, status: created })),
          )
        }
        break
      case 7:
        if (task?.status.state === TaskState.Pending && node !== undefined)
          tx.update('tasks', task.id, { nodeId: node.id, status: { ...created, state: TaskState.Running } })
        else if (task !== undefined)
          tx.update('tasks', task.id, { status: { ...created, state: TaskState.Failed } })
        break
      case 8:
        if (task !== undefined) tx.remove('tasks', task.id)
        break
      default:
        if (this.below(2) === 0) tx.create('nodes', newObject(aNode({ id: this.#id('n') })))
        else if (node !== undefined) tx.remove('nodes', node.id)
    }
  }

  #createNetwork(tx: Tx): void {
    const id = this.#id('net')
    const Ingress = !tx.networks.list().some(({ spec }) => spec.Ingress === true)
    const Config = this.below(2) === 0 ? [] : [{ Subnet: `10.9.0.${this.below(16) * 16}/28` }]
    if (this.#next % 3 === 0) Config.push({ Subnet: `2001:db8::${(this.#next * 16).toString(16)}/125` })
    if (tx.networks.size < 12)
      tx.create(
        'networks',
        newObject(aNetwork({ id, spec: { Name: id, Driver: 'overlay', Ingress, IPAM: { Config } } })),
      )
  }

  /** Removes only an unused network, as `Control` does. */
  #removeNetwork(tx: Tx): void {
    const network = this.#pick(tx.networks.list())
    if (network === undefined || network.spec.Ingress === true) return
    const isUsed =
      tx.services.by('network', network.id).length > 0 ||
      tx.tasks.by('network', network.id).some(({ status }) => status.state <= TaskState.Running)
    if (!isUsed) tx.remove('networks', network.id)
  }

  #spec(tx: Tx): WithName<ServiceSpec> {
    const networks = tx.networks.list().filter(({ spec }) => spec.Ingress !== true)
    const Networks = networks.filter(() => this.below(4) === 0).map(({ id }) => ({ Target: id }))
    const Ports = Array.from({ length: this.below(3) }, (_, at): PortConfig => ({
      TargetPort: 80 + at,
      PublishedPort: this.below(2) === 0 ? 0 : 30000 + this.below(6),
      PublishMode: this.below(4) === 0 ? 'host' : 'ingress',
    }))
    const numbers = Ports.map(({ PublishedPort }) => PublishedPort).filter((port) => port !== 0)
    const areDistinct = new Set(numbers).size === numbers.length
    const Mode = this.below(4) === 0 ? 'dnsrr' : 'vip'
    return {
      Name: this.#id('name'),
      TaskTemplate: { Networks },
      EndpointSpec: { Mode, Ports: areDistinct ? Ports : [] },
    }
  }

  #pick<T>(list: readonly T[]): T | undefined {
    return list[this.below(list.length)]
  }

  #id(prefix: string): string {
    return `${prefix}${this.#next++}`
  }
}

/** Fails if an address or port in the store has two owners, or is invalid for its owner. */
function checkHoldings(view: View, context: string): void {
  const addresses = new Map<string, string>()
  const hold = (networkId: string, cidr: string, owner: string) => {
    const network = view.networks.get(networkId)
    if (network === undefined || cidr === '') return
    const [text = '', prefixLength] = cidr.split('/')
    const address = parseIp(text) ?? assert.fail(`${context}: ${owner} holds ${cidr}`)
    const config = network.ipam?.configs.find(({ subnet }) => {
      const parsed = parseIpSubnet(subnet)
      return parsed?.prefixLength === Number(prefixLength) && isInSubnet(parsed, address)
    })
    assert.ok(config !== undefined && config.gateway !== text, `${context}: ${owner} holds ${cidr}`)
    const key = `${networkId} ${cidr}`
    assert.equal(addresses.get(key), undefined, `${context}: ${key} of ${owner}`)
    addresses.set(key, owner)
  }
  const ports = new Map<string, string>()
  for (const { id, endpoint } of view.services.list()) {
    for (const { networkId, addr } of endpoint?.virtualIPs ?? []) hold(networkId, addr, id)
    for (const { PublishMode, PublishedPort } of endpoint?.ports ?? []) {
      if (PublishMode === 'host') continue
      assert.equal(ports.get(String(PublishedPort)), undefined, `${context}: port ${PublishedPort} of ${id}`)
      ports.set(String(PublishedPort), id)
    }
  }
  for (const { id, status, networks } of view.tasks.list()) {
    if (status.state > TaskState.Running) continue
    for (const { networkId, addresses: held } of networks) for (const cidr of held) hold(networkId, cidr, id)
  }
  const indexes = new Set(view.nodes.list().map(({ index }) => index))
  assert.equal(indexes.size, view.nodes.size, `${context}: two nodes have one number`)
  assert.ok(!indexes.has(undefined), `${context}: a node has no number`)
}

/**
 * Returns everything allocated. Omits error messages, because a waiting task may report any of several valid reasons.
 */
function handedOut(view: View): unknown {
  return {
    networks: view.networks.list(),
    endpoints: view.services.list().map(({ id, endpoint }) => ({ id, endpoint })),
    tasks: view.tasks.list().map(({ id, status, networks }) => ({ id, state: status.state, networks })),
    nodes: view.nodes.list(),
  }
}

/** Checks that no task waits without a reason. */
function checkProgress(view: View, context: string): void {
  for (const { id, serviceId, status } of view.tasks.list()) {
    const isWaiting = status.state === TaskState.New && view.services.get(serviceId ?? '') !== undefined
    if (isWaiting) assert.notEqual(status.err, undefined, `${context}: ${id} waits and does not say why`)
  }
}

/** These seeds once found bugs in the allocator. */
const pastFaults = [44, 48, 65, 107, 222, 366_261_954]

for (const seed of new Set([...seeds(2, 200), ...pastFaults])) {
  test(`nothing is allocated twice, and no task waits without a reason (seed ${seed})`, async () => {
    const env = new SimulatedEnv(seed)
    const { store, log } = memoryStore(env)
    const chaos = new Chaos(seed)
    const defaultPools = ['10.0.0.0/26', '10.1.0.0/27']
    await store.update((tx) =>
      tx.create('clusters', {
        id: 'c',
        spec: { Name: 'default' },
        rootCa: { certPem: '', lastForcedRotation: 0 },
        joinTokens: { worker: '', manager: '' },
        defaultAddressPools: defaultPools,
        subnetSize: 28,
        dataPathPort: 4789,
        blacklistedCertificates: {},
      }),
    )
    let runner = new LoopRunner(env, store, [createAllocatorLoop])
    runner.start()
    const run = async () => {
      for (let turn = 0; turn < 12; turn++) {
        await env.advanceAsync(10)
        await settle()
      }
    }
    for (let round = 0; round < 60; round++) {
      const context = `seed ${seed}, round ${round}`
      const writes = Array.from({ length: 1 + chaos.below(4) }, () =>
        store.update((tx) => {
          for (let changes = chaos.below(6); changes >= 0; changes--) chaos.change(tx)
        }),
      )
      if (chaos.below(8) === 0) {
        // Simulates a leader change that loses some of the uncommitted writes.
        log.held = true
        await env.advanceAsync(0)
        log.commit(chaos.below(6))
        const stopped = runner.stop()
        log.lose()
        store.leadershipLost()
        await Promise.allSettled([...writes, stopped])
        log.held = false
        runner = new LoopRunner(env, store, [createAllocatorLoop])
        runner.start()
      }
      await Promise.allSettled(writes)
      await run()
      checkHoldings(store.view, context)
      checkProgress(store.view, context)
      if (chaos.below(8) > 0) continue
      // A restarted allocator reads everything again, and must find nothing left to allocate.
      const before = handedOut(store.view)
      await runner.stop()
      runner = new LoopRunner(env, store, [createAllocatorLoop])
      runner.start()
      await run()
      assert.deepEqual(handedOut(store.view), before, `${context}: a new leader found more to do`)
    }
    await runner.stop()
  })
}
