import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EngineRequest, HostEngine } from '../../../src/engine/interface.js'
import type { AssignedTask } from '../../../src/executor/interface.js'
import { SwarmError } from '../../../src/model/errors.js'
import { ContainerAttachments } from '../../../src/node/container-attachments.js'
import { aNetwork, aTask } from '../../lib/builders.js'
import { FakeExecutor } from '../../lib/fake-executor.js'
import { settle, SimulatedEnv } from '../../lib/simulated-env.js'

const attachment = (id: string, address: string): AssignedTask => ({
  ...aTask({ id }),
  networks: [{ network: aNetwork({ id: 'net1' }), addresses: [`${address}/24`], aliases: [] }],
})

const container = {
  Id: 'c',
  State: { Status: 'created', Running: false, Pid: 0, ExitCode: 0, Error: '', StartedAt: '' },
  Config: { Image: 'busybox', Tty: false },
}

/** Managers with some attachments, and an engine with some containers: address or namespace by container ID. */
function aNode() {
  const env = new SimulatedEnv()
  const held = new Map<string, AssignedTask>()
  const containers = new Map<string, string | { readonly mode: string }>()
  const calls: string[] = []
  const executor = new FakeExecutor(env)
  executor.planNetworks = () =>
    Promise.resolve({ NetworkMode: 'web', NetworkingConfig: { EndpointsConfig: { web: {} } } })
  const answer = (path: string): unknown => {
    if (path === '/networks') return [{ Id: 'n', Name: 'web', Labels: { 'skep.network.id': 'net1' } }]
    if (path.startsWith('/containers/json'))
      return Array.from(containers, ([Id, place]) => ({
        Id,
        NetworkSettings: { Networks: typeof place === 'string' ? { web: {} } : {} },
      }))
    const address = containers.get(path.split('/')[2] ?? '')
    if (typeof address === 'object')
      return { ...container, HostConfig: { NetworkMode: address.mode }, NetworkSettings: {} }
    return { ...container, NetworkSettings: { Networks: { web: { IPAMConfig: { IPv4Address: address } } } } }
  }
  const engine: Pick<HostEngine, 'call'> = {
    call: ({ path }: EngineRequest) =>
      Promise.resolve({ status: 200, headers: {}, body: Buffer.from(JSON.stringify(answer(path))) }),
  }
  const attachments = new ContainerAttachments(env, {
    executor,
    engine,
    callManagers: (name, args) => {
      calls.push(name)
      const { id = '' } = args as { id?: string }
      if (name === 'network-attachments') return Promise.resolve([...held.values()])
      if (name === 'detach-network') held.delete(id)
      if (name !== 'attach-network') return Promise.resolve(undefined)
      const task = attachment(`a${held.size}`, `10.0.1.${held.size + 2}`)
      held.set(task.id, task)
      return Promise.resolve(task)
    },
  })
  return { env, held, containers, calls, executor, attachments }
}

const request = { network: 'web', addresses: [], dns: [], ports: [] }
const never = new AbortController().signal

test('removed containers give back their addresses, and those being created keep them', async () => {
  const { env, held, containers, attachments } = aNode()
  held.set('old', attachment('old', '10.0.1.50'))
  held.set('kept', attachment('kept', '10.0.1.51'))
  containers.set('c1', '10.0.1.51')
  await attachments.sweep()
  assert.deepEqual([...held.keys()], ['kept'])
  const { id } = await attachments.join(request, never)
  await attachments.sweep()
  assert.deepEqual([...held.keys()], ['kept', id])
  containers.set('c2', '10.0.1.3')
  await attachments.joined({ id, containerId: 'c2', names: [] })
  containers.delete('c1')
  await env.advanceAsync(10_000)
  await settle()
  assert.deepEqual([...held.keys()], [id])
  attachments.stop()
})

test('a container that appears while the engine is asked keeps its address', async () => {
  const { held, containers, attachments } = aNode()
  held.set('old', attachment('old', '10.0.1.50'))
  const sweep = attachments.sweep()
  const { id } = await attachments.join(request, never)
  containers.set('c2', '10.0.1.3')
  await attachments.joined({ id, containerId: 'c2', names: [] })
  await sweep
  assert.ok(held.has(id))
  attachments.stop()
})

test('a container that starts in a namespace keeps its address', async () => {
  const { held, containers, executor, attachments } = aNode()
  const mode = 'ns:/run/netns/sk-t-a0'
  executor.planNetworks = () => Promise.resolve({ NetworkMode: mode })
  const { id, namespace } = await attachments.join(request, never)
  assert.equal(namespace, mode)
  containers.set('c1', { mode })
  await attachments.joined({ id, containerId: 'c1', names: [] })
  await attachments.sweep()
  assert.deepEqual([...held.keys()], [id])
  containers.delete('c1')
  await attachments.sweep()
  assert.equal(held.size, 0)
  attachments.stop()
})

test('the engine is asked once on a node without such containers, and a refused network frees the address', async () => {
  const { env, held, calls, executor, attachments } = aNode()
  await attachments.sweep()
  await env.advanceAsync(60_000)
  assert.deepEqual(calls, ['network-attachments'])
  executor.planNetworks = () => Promise.reject(new SwarmError('Unknown', 'the subnet is taken'))
  await assert.rejects(attachments.join(request, never), /the subnet is taken/)
  assert.equal(held.size, 0)
  attachments.stop()
})
