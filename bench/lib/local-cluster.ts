import { spawn, type ChildProcess } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { ClusterNode, TestCluster } from '../../test/lib/cluster/cluster.js'
import { skepPath } from '../../test/lib/cluster/programs.js'
import { Target } from './target.js'

export const targetOf = ({ name, skepd }: ClusterNode): Target => new Target(name, skepd.host)

/** Like `TestCluster.form` with only managers, but needs no docker CLI. The first node is the leader. */
export async function joinManagers(cluster: TestCluster): Promise<void> {
  const first = cluster.node(1)
  const addresses = ({ address, clusterAddr }: ClusterNode) => ({
    ListenAddr: clusterAddr,
    AdvertiseAddr: address,
  })
  await targetOf(first).call('POST', '/swarm/init', addresses(first))
  const request = { RemoteAddrs: [first.clusterAddr], JoinToken: await joinToken(first, 'Manager') }
  for (const node of cluster.nodes.slice(1))
    await targetOf(node).call('POST', '/swarm/join', { ...addresses(node), ...request })
}

async function joinToken(manager: ClusterNode, role: 'Manager' | 'Worker'): Promise<string> {
  const swarm = (await targetOf(manager).json('GET', '/swarm')) as {
    readonly JoinTokens: Readonly<Record<string, string>>
  }
  return swarm.JoinTokens[role] ?? ''
}

/**
 * Starts `skep sim`, and waits until its workers have joined.
 * @returns how long the joins took, in ms.
 * @throws {Error} with the end of the process's log if it exits early.
 */
export async function joinFleet(
  manager: ClusterNode,
  workers: number,
  children: ChildProcess[],
): Promise<number> {
  const where = ['--manager', manager.clusterAddr, '--join-token', await joinToken(manager, 'Worker')]
  const args = [skepPath, 'sim', '--nodes', String(workers), ...where, '--format', 'json']
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  children.push(child)
  let logTail = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (logTail = (logTail + text).slice(-2000)))
  for await (const line of createInterface({ input: child.stdout })) {
    const event = JSON.parse(line) as { readonly event: string; readonly durationMs: number }
    if (event.event === 'joined') return event.durationMs
  }
  throw new Error(`the simulated nodes did not join:\n${logTail}`)
}
