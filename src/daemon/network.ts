import { simulatedNetwork } from '../worker/agent/index.js'
import type { LocalEndpoint } from '../worker/dataplane/local-endpoint.js'
import type { NodeNetwork } from '../worker/dataplane/node-network.js'
import type { NetworkExaminer } from '../worker/doctor/index.js'
import type { Env } from '../env/env.js'
import { SwarmError } from '../model/errors.js'
import type { HostNetwork } from '../node/host/host.js'
import type { NetworkBackend } from '../routes/backend.js'

/** Returns the network for this node's containers: the real data plane, or a stand-in for the simulated engine. */
export function createHostNetwork(
  env: Env,
  network: NodeNetwork | undefined,
  examiner: NetworkExaminer | undefined,
): HostNetwork {
  if (network === undefined) return { ...simulatedNetwork, remove: () => Promise.resolve() }
  const { problem } = network.description
  if (problem !== undefined) env.log.warn({ problem }, 'overlay networks do not work on this node')
  return {
    get description() {
      const faults = examiner?.faults ?? []
      const encryption = examiner?.switchCheck.progress
      return {
        ...network.description,
        ...(faults.length > 0 && { faults }),
        ...(encryption && { encryption }),
      }
    },
    async setTables(tables) {
      await network.setTables(tables)
      examiner?.switchCheck.update(tables)
    },
    watchSilentPeers: (listener) => network.watchSilentPeers(listener),
    watchHost(listener) {
      network.dataPath?.watchHost?.(listener)
      examiner?.switchCheck.watch(listener)
    },
    remove() {
      examiner?.switchCheck.update(undefined)
      return network.remove()
    },
  }
}

/** Adapts the data plane to the interface that the API routes use. */
export function createNetworkBackend(network: NodeNetwork | undefined): NetworkBackend {
  return {
    hostPorts: () => indexHostPorts(network?.dataPath?.endpoints() ?? []),
    untilRouted: async (taskIds, signal) => network?.untilRouted(taskIds, signal),
    async diff(nameOrId) {
      if (network === undefined)
        return { problem: 'its containers are simulated', warnings: [], repaired: 0, differences: [] }
      const { description, dataPath } = network
      const known = dataPath?.networks() ?? []
      const selected = known.find(({ id, name }) => nameOrId === id || nameOrId === name)
      if (nameOrId !== undefined && selected === undefined)
        throw new SwarmError('NotFound', `no container of this node is in network ${nameOrId}`)
      const differences = (await dataPath?.diff(selected?.id)) ?? []
      return {
        problem: description.problem ?? '',
        warnings: description.warnings ?? [],
        repaired: dataPath?.repaired ?? 0,
        differences: differences.map(({ networkId, what }) => ({
          network: known.find(({ id }) => id === networkId)?.name ?? networkId,
          what,
        })),
      }
    },
  }
}

/**
 * Maps each IP address of a container to the container's published host ports. Only its `docker_gwbridge` endpoint
 * lists these ports, so its other endpoints are found through their shared network namespace (`sandbox`).
 */
function indexHostPorts(endpoints: readonly LocalEndpoint[]): ReturnType<NetworkBackend['hostPorts']> {
  const portsByAddress = new Map<string, NonNullable<LocalEndpoint['hostPorts']>>()
  for (const { sandbox, hostPorts = [] } of endpoints) {
    if (hostPorts.length === 0) continue
    const siblings = endpoints.filter((endpoint) => endpoint.sandbox === sandbox)
    for (const address of siblings.flatMap(({ addresses }) => addresses))
      portsByAddress.set(address, hostPorts)
  }
  return portsByAddress
}
