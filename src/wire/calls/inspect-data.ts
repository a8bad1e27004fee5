import type { Env } from '../../env/env.js'
import type { DataFacts } from '../../model/data-check.js'
import { volumeOn, type VolumeName } from '../../model/local-volumes.js'
import type { Node } from '../../model/objects.js'
import type { CalleeOf } from '../rpc/index.js'
import { volumeCalls } from './volume-calls.js'

/** Asks a node about volumes and paths. Resolves with the facts in the same order, or undefined without an answer. */
export type InspectData = (
  node: Node,
  names: readonly VolumeName[],
) => Promise<readonly DataFacts[] | undefined>

export function inspectThrough(env: Env, calleeOf: CalleeOf): InspectData {
  return async ({ id, status, description }, names) => {
    if (status.state !== 'ready') return undefined
    const node = { id, hostname: description?.Hostname ?? id, platform: description?.Platform ?? {} }
    const args = names.map((name) => volumeOn(name, node))
    try {
      const facts = await calleeOf(id).call(volumeCalls.inspect, args)
      return facts.length === names.length ? facts : undefined
    } catch (error) {
      env.log.warn({ node: id, err: error }, 'cannot look for local data')
      return undefined
    }
  }
}
