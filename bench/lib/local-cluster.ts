import { spawn, type ChildProcess } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { skepPath } from '../../test/lib/cluster/programs.js'
import { startSkepd } from './processes.js'
import { Target } from './target.js'

/** A manager of a cluster on this machine. */
export interface LocalManager {
  readonly target: Target
  readonly child: ChildProcess
  /** Returns the latest Raft term in the manager's log. Each election starts a new term. */
  readonly term: () => number
}

/** Starts a cluster of managers, each on its own loopback address. The first one is the leader. */
export async function startCluster(
  count: number,
  folder: string,
  children: ChildProcess[],
): Promise<readonly [LocalManager, ...LocalManager[]]> {
  const start = async (number: number): Promise<LocalManager> => {
    const name = `manager-${number}`
    const socket = join(folder, `${name}.sock`)
    const target = new Target(name, `unix://${socket}`)
    const flags = `--host unix://${socket} --data-root ${join(folder, name)} --engine simulated --hostname ${name}`
    const child = await startSkepd(target, flags, children)
    return { target, child, term: watchTerm(child) }
  }
  const first = await start(1)
  const others: LocalManager[] = []
  for (let number = 2; number <= count; number++) others.push(await start(number))
  const addresses = (number: number) => ({
    ListenAddr: `127.0.0.${number}:0`,
    AdvertiseAddr: `127.0.0.${number}`,
  })
  await first.target.call('POST', '/swarm/init', addresses(1))
  const request = {
    RemoteAddrs: [await clusterAddr(first.target)],
    JoinToken: await joinToken(first.target, 'Manager'),
  }
  for (const [index, { target }] of others.entries())
    await target.call('POST', '/swarm/join', { ...addresses(index + 2), ...request })
  return [first, ...others]
}

function watchTerm({ stderr }: ChildProcess): () => number {
  let latest = 0
  stderr?.on('data', (text: string) => {
    for (const [, term] of text.matchAll(/"term":(\d+)/g)) latest = Math.max(latest, Number(term))
  })
  return () => latest
}

async function clusterAddr(target: Target): Promise<string> {
  const info = (await target.json('GET', '/info')) as {
    readonly Swarm: { readonly RemoteManagers: readonly { readonly Addr: string }[] }
  }
  return info.Swarm.RemoteManagers[0]?.Addr ?? ''
}

async function joinToken(target: Target, role: 'Manager' | 'Worker'): Promise<string> {
  const swarm = (await target.json('GET', '/swarm')) as {
    readonly JoinTokens: Readonly<Record<string, string>>
  }
  return swarm.JoinTokens[role] ?? ''
}

/**
 * Starts `skep sim`, and waits until its workers have joined.
 * @returns how long the joins took, in ms.
 * @throws {Error} with the end of the process's log if it exits early.
 */
export async function joinFleet(target: Target, workers: number, children: ChildProcess[]): Promise<number> {
  const where = ['--manager', await clusterAddr(target), '--join-token', await joinToken(target, 'Worker')]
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
