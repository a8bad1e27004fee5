import type { Duplex } from 'node:stream'
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import type { DataFacts } from '../../model/data-check.js'
import { errorText } from '../../model/errors.js'
import { volumeOn, type VolumeName } from '../../model/local-volumes.js'
import type { Node } from '../../model/objects.js'
import { invoke } from './calls.js'
import { volumeCalls } from './volume-calls.js'

const timeoutMs = 10_000

/** Asks a node about volumes and paths. Resolves with the facts in the same order, or undefined without an answer. */
export type InspectData = (
  node: Node,
  names: readonly VolumeName[],
) => Promise<readonly DataFacts[] | undefined>

export function inspectThrough(
  env: Env,
  openTunnel: (nodeId: string, purpose: string) => Promise<Duplex>,
): InspectData {
  return async ({ id, status, description }, names) => {
    if (status.state !== 'ready') return undefined
    const node = { id, hostname: description?.Hostname ?? id, platform: description?.Platform ?? {} }
    const peer = { name: node.hostname, openTunnel: () => openTunnel(id, '') }
    const args = names.map((name) => volumeOn(name, node))
    try {
      const facts = await withDeadline(env, timeoutMs, (signal) =>
        invoke({ peer, call: volumeCalls.inspect, args }, signal),
      )
      return facts.length === names.length ? facts : undefined
    } catch (error) {
      env.log.warn({ node: id, err: errorText(error) }, 'cannot look for local data')
      return undefined
    }
  }
}
