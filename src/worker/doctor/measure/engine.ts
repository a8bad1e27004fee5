import { EngineApi } from '../../engine/api.js'
import { isSwarmModeError } from '../../engine/docker/facts.js'
import { infoShape } from '../../../client/responses.js'
import type { HostEngine } from '../../engine/interface.js'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { replyTimeoutMs, type EngineState } from '../facts.js'

/**
 * Collects the container engine's state for `skep doctor`.
 * @param url the engine's URL, or an empty string if the engine is simulated.
 */
export async function engineState(env: Env, engine: HostEngine, url: string): Promise<EngineState> {
  const response = await withDeadline(env, replyTimeoutMs, (signal) => fetchInfo(engine, signal))
  return { kind: engine.kind, description: engine.description, url, response }
}

async function fetchInfo(engine: HostEngine, signal: AbortSignal): Promise<EngineState['response']> {
  try {
    return await new EngineApi(engine).read(infoShape, 'GET', '/info', { signal })
  } catch (error) {
    return { problem: errorText(error), isInSwarmMode: isSwarmModeError(error) }
  }
}

const nodeIdLabel = 'com.docker.swarm.node.id'

/** Counts the task containers on this engine that are labelled with another node's ID, grouped by that ID. */
export async function leftovers(
  engine: HostEngine,
  nodeId: string | undefined,
): Promise<ReadonlyMap<string, number>> {
  const counts = new Map<string, number>()
  for (const { Labels } of await new EngineApi(engine).listContainers({ label: [nodeIdLabel] })) {
    const owner = Labels?.[nodeIdLabel]
    if (owner !== undefined && owner !== nodeId) counts.set(owner, (counts.get(owner) ?? 0) + 1)
  }
  return counts
}
