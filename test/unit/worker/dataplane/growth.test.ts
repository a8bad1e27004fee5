import assert from 'node:assert/strict'
import { Session } from 'node:inspector/promises'
import { after, before, test } from 'node:test'
import { Namespace } from '../../../../src/worker/dataplane/apply/namespace.js'
import type { LocalEndpoint } from '../../../../src/worker/dataplane/local-endpoint.js'
import { planMesh, listPortsToReserve, type MeshInput } from '../../../../src/worker/dataplane/plan/mesh.js'
import { planHost } from '../../../../src/worker/dataplane/plan/host.js'
import { claimKey, type ReservedPorts } from '../../../../src/worker/dataplane/plan/published.js'
import { hostMac } from '../../../../src/worker/dataplane/plan/uplink.js'
import { silentLog } from '../../../../src/env/log.js'
import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathNode,
  DataPathService,
} from '../../../../src/model/networks/data-path.js'
import { dualStackGateway } from '../../../lib/network/gateway.js'
import { aDevice, ScriptedKernel } from './scripted-kernel.js'

/**
 * Measures the work that one more published task causes in the gateway namespace and the host's. V8 counts the function calls, so the
 * machine's speed does not matter.
 */

/**
 * The budget of function calls per existing container. Looking up its cached parts takes 91. Lower the budget when you
 * can.
 */
const callsPerOtherContainer = 93

const network: DataPathNetwork = {
  id: 'ingress',
  name: 'ingress',
  vxlanId: 0x800001,
  subnets: [{ subnet: '10.0.0.0/16', gateway: '10.0.0.1' }],
  ingress: true,
  internal: false,
  encrypted: false,
}

const nodeOf = (index: number): DataPathNode => ({
  id: `node${index}`,
  index,
  addr: `192.0.${index >> 8}.${index & 255}`,
})

/** Returns a service with a published port, and its only task. */
function containerOf(index: number) {
  const id = `task${index}`
  const service: DataPathService = {
    id: `service${index}`,
    names: [],
    virtualIps: [],
    ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8000 + index, PublishMode: 'ingress' }],
    options: { balancing: 'roundrobin', ingress: 'preserve', publishAddr: [] },
  }
  const task: DataPathEndpoint = {
    id,
    nodeId: 'node1',
    serviceId: service.id,
    addresses: [`10.0.1.${index}`],
    names: [],
    serving: true,
  }
  const gatewayEndpoint: LocalEndpoint = {
    id,
    networkId: 'gateway',
    sandbox: id,
    taskId: id,
    device: `skg${index}`,
    mac: '02:42:f2:00:00:02',
    addresses: [`172.18.1.${index}`, `fd18::1:${index}`],
  }
  return { service, task, gatewayEndpoint }
}

const byId = <T extends { readonly id: string }>(rows: readonly T[]) =>
  new Map(rows.map((row) => [row.id, row]))

const everywhere = ['0.0.0.0', '::']
const session = new Session()
before(async () => {
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true })
})
after(() => session.disconnect())

/** Returns the data plane's functions that have run since the last call. */
async function takeCalls() {
  const { result } = await session.post('Profiler.takePreciseCoverage')
  return result
    .filter(({ url }) => url.includes('/src/worker/dataplane/'))
    .flatMap(({ url, functions }) => functions.map(({ ranges }) => ({ url, count: ranges[0]?.count ?? 0 })))
}

/** @param others the number of containers on the host. The cluster has five times as many nodes. */
async function workForOneMore(others: number, idleTimeouts: boolean) {
  const containers = Array.from({ length: others + 1 }, (_, index) => containerOf(index + 2))
  const nodes = byId(Array.from({ length: 5 * others }, (_, index) => nodeOf(index + 1)))
  const services = byId(containers.map(({ service }) => service))
  const plan = (running: typeof containers) => {
    const table = { network, services, endpoints: byId(running.map(({ task }) => task)) }
    const input: MeshInput = {
      tables: { nodeId: 'node1', port: 4789, nodes, networks: new Map([[network.id, table]]) },
      networks: new Map(),
      endpoints: running.map(({ gatewayEndpoint }) => gatewayEndpoint),
      silent: new Set(),
      underlay: { address: '192.0.0.1', mtu: 1500 },
      gateway: dualStackGateway,
      idleTimeouts,
    }
    const ports = listPortsToReserve(input)
    const reserved: ReservedPorts = new Map(ports.map((port) => [claimKey(port), everywhere]))
    // Omits the iptables rules, because the fake programs below do not support iptables.
    const { iptables: _, ...host } = planHost({ ...input, ports, reserved })
    return [planMesh(input), host]
  }
  const kernel = new ScriptedKernel()
  kernel.links = containers.map(({ gatewayEndpoint }) => aDevice(gatewayEndpoint.device, hostMac))
  const namespaces = [0, 1].map(() => new Namespace(undefined, kernel, silentLog))
  const apply = async (running: typeof containers) => {
    for (const [at, desired] of plan(running).entries()) await namespaces[at]?.apply(desired)
  }
  await apply(containers.slice(1))
  kernel.take()
  await takeCalls()
  await apply(containers)
  const calls = await takeCalls()
  const commands = kernel.take()
  const callsIn = (file: string) =>
    calls.reduce((sum, { url, count }) => sum + (url.includes(file) ? count : 0), 0)
  return { commands, calls: callsIn('/'), nftCalls: callsIn('/plan/nft.') }
}

for (const idleTimeouts of [true, false]) {
  test(`one more task does not plan or load the others again, ${idleTimeouts ? 'with' : 'without'} idle timeouts`, async (t) => {
    const small = await workForOneMore(2, idleTimeouts)
    const large = await workForOneMore(202, idleTimeouts)
    assert.match(small.commands.join('\n'), /dnat ip to 172\.18\.1\.2:80/)
    assert.deepEqual(large.commands, small.commands)
    assert.ok(small.nftCalls > 0, 'V8 counts the calls')
    const perContainer = (large.calls - small.calls) / 200
    t.diagnostic(`${perContainer} calls for each other container`)
    assert.equal(large.nftCalls, small.nftCalls, 'the plan writes the chains of other containers again')
    assert.ok(perContainer <= callsPerOtherContainer, `${perContainer} calls for each other container`)
  })
}
