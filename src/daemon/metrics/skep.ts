import { addressUseOf } from '../../manager/allocator/address-use.js'
import { inSlices } from '../../env/turns.js'
import { clusterOf } from '../../model/cluster-of.js'
import type { Node } from '../../model/objects.js'
import { reservedOn } from '../../manager/scheduler/index.js'
import { countManagers, managersIn } from '../../routes/manager-count.js'
import type { Collector } from './collector.js'

const never = new AbortController().signal
const nanosPerCpu = 1e9
const ofNode = ['node_id', 'hostname'] as const

/** Metrics that Docker lacks, meant for alerts on problems that affect users. Every manager reports them. */
export const skepMetrics: Collector = (gauge) => {
  const expiry = gauge(
    'skep_certificate_expiry_timestamp_seconds',
    "When this node's certificate for the swarm runs out, as Unix time",
  )
  const backup = gauge(
    'skep_last_backup_timestamp_seconds',
    'When the swarm was last backed up, as Unix time; before the first backup, when it was created',
  )
  const spare = gauge(
    'skep_managers_spare',
    'How many more managers the swarm can lose and still accept changes; below 0 if it accepts none now',
  )
  const lag = gauge(
    'skep_raft_lag_entries',
    'Entries of the raft log that a manager has yet to confirm; only the leader knows',
    ofNode,
  )

  return (_env, { swarm }) => {
    const { certificateExpiresMs } = swarm.status()
    expiry.set((certificateExpiresMs ?? 0) / 1000)
    const manager = swarm.localManager()
    spare.set(manager === undefined ? 0 : countManagers(manager).spare)
    const cluster = manager && clusterOf(manager.view)
    backup.set((cluster?.lastBackupMs ?? cluster?.createdAtMs ?? 0) / 1000)
    lag.reset()
    for (const { node, status } of manager === undefined ? [] : managersIn(manager)) {
      if (status.lag !== undefined) lag.set(labelsOf(node), status.lag)
    }
  }
}

/** CPUs and memory of each node, and how much of them tasks have reserved. */
export const nodeMetrics: Collector = (gauge) => {
  const cpus = gauge('skep_node_cpus', 'CPUs that a node offers to tasks', ofNode)
  const reservedCpus = gauge('skep_node_reserved_cpus', 'CPUs that tasks have reserved on a node', ofNode)
  const memory = gauge('skep_node_memory_bytes', 'Memory that a node offers to tasks', ofNode)
  const reservedMemory = gauge(
    'skep_node_reserved_memory_bytes',
    'Memory that tasks have reserved on a node',
    ofNode,
  )

  return async (env, { swarm }) => {
    for (const each of [cpus, reservedCpus, memory, reservedMemory]) each.reset()
    const view = swarm.localManager()?.view
    if (view === undefined) return
    await inSlices(
      env,
      view.nodes.list(),
      (node) => {
        const labels = labelsOf(node)
        const { NanoCPUs = 0, MemoryBytes = 0 } = node.description?.Resources ?? {}
        const reserved = reservedOn(view, node.id)
        cpus.set(labels, NanoCPUs / nanosPerCpu)
        reservedCpus.set(labels, reserved.nanoCpus / nanosPerCpu)
        memory.set(labels, MemoryBytes)
        reservedMemory.set(labels, reserved.memoryBytes)
      },
      never,
    )
  }
}

/** The number of used and free addresses in each subnet of the cluster's networks. */
export const subnetMetrics: Collector = (gauge) => {
  const ofSubnet = ['network', 'subnet'] as const
  const used = gauge(
    'skep_network_used_addresses',
    'Addresses of an overlay network that are in use',
    ofSubnet,
  )
  const free = gauge('skep_network_free_addresses', 'Addresses of an overlay network that are left', ofSubnet)

  return async (env, { swarm }) => {
    for (const each of [used, free]) each.reset()
    const view = swarm.localManager()?.view
    if (view === undefined) return
    await inSlices(
      env,
      view.networks.list(),
      (network) => {
        for (const { subnet, inUse, available } of addressUseOf(view, network)) {
          const labels = { network: network.spec.Name ?? '', subnet }
          used.set(labels, inUse)
          free.set(labels, available)
        }
      },
      never,
    )
  }
}

function labelsOf({ id, description }: Node) {
  return { node_id: id, hostname: description?.Hostname ?? '' }
}
