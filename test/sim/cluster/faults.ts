import type { Cluster } from './cluster.js'
import type { Machine } from './machine.js'

/** Breaks something. @returns what repairs it. */
type Fault = (cluster: Cluster, victim: Machine) => () => unknown

const minuteMs = 60_000

function cut({ network }: Cluster, from: readonly Machine[], to: readonly Machine[]): () => void {
  const links = from.flatMap((one) =>
    to.flatMap((other) => (one === other ? [] : `${one.address}>${other.address}`)),
  )
  for (const link of links) network.cut.add(link)
  return () => links.forEach((link) => network.cut.delete(link))
}

function partition(cluster: Cluster, side: readonly Machine[]): () => void {
  const rest = cluster.machines.filter((machine) => !side.includes(machine))
  const repairs = [cut(cluster, side, rest), cut(cluster, rest, side)]
  return () => repairs.forEach((repair) => repair())
}

export const faults: Readonly<Record<string, Fault>> = {
  kill(cluster, victim) {
    victim.kill()
    return () => cluster.start(victim)
  },
  'power loss'(cluster, victim) {
    victim.losePower()
    return () => cluster.start(victim)
  },
  blackout(cluster) {
    const all = cluster.machines.filter(({ isRunning }) => isRunning)
    for (const machine of all) machine.losePower()
    return () => Promise.all(all.map((machine) => cluster.start(machine)))
  },
  isolation: (cluster, victim) => partition(cluster, [victim]),
  split: (cluster) =>
    partition(
      cluster,
      cluster.machines.filter(() => cluster.world.chance.perMille(500)),
    ),
  'no incoming packets': (cluster, victim) => cut(cluster, cluster.machines, [victim]),
  'no outgoing packets': (cluster, victim) => cut(cluster, [victim], cluster.machines),
  'one cut direction': (cluster, victim) =>
    cut(cluster, [victim], [cluster.world.chance.pick(cluster.machines)]),
  'slow network'({ network, world }, { address }) {
    network.delaysMs.set(address, world.chance.between(20, 600))
    return () => network.delaysMs.delete(address)
  },
  'slow disk'({ world }, { disk }) {
    disk.delayMs = world.chance.between(20, 600)
    return () => (disk.delayMs = 0)
  },
  'full disk'(_cluster, { disk, witness }) {
    // A witness ends if it cannot save its vote.
    disk.isFull = witness === undefined
    return () => (disk.isFull = false)
  },
  'clock step'({ world }, victim) {
    const stepMs = world.chance.between(-25 * minuteMs, 25 * minuteMs)
    victim.clockErrorMs += stepMs
    return () => (victim.clockErrorMs -= stepMs)
  },
}
