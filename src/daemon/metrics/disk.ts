import type { Collector } from './collector.js'

const ofNode = ['node_id', 'hostname'] as const

/** The effects of a full disk. Each node reports its own, so they are there even if no manager runs. */
export const diskMetrics: Collector = (gauge) => {
  const pressure = gauge('skep_node_disk_pressure', '1 while a disk of this node is short of room', ofNode)
  const paused = gauge(
    'skep_manager_disk_full',
    '1 while this manager does not vote, because its disk is full',
    ofNode,
  )

  return (_env, { swarm, daemon }) => {
    for (const each of [pressure, paused]) each.reset()
    if (swarm.disk === undefined) return
    const labels = { node_id: swarm.status().nodeId, hostname: daemon.hostname }
    pressure.set(labels, Number(swarm.disk.pressure !== undefined))
    paused.set(labels, Number(swarm.isPaused === true))
  }
}
