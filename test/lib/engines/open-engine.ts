import { DockerEngine } from '../../../src/worker/engine/index.js'
import type { Env } from '../../../src/env/env.js'
import { eventually } from '../eventually.js'

/** Opens the engine at a socket, and waits until it responds. On a busy machine, that takes longer than skepd waits. */
export async function openReadyEngine(env: Env, socketPath: string): Promise<DockerEngine> {
  const engine = await DockerEngine.open(env, socketPath)
  await eventually('the engine to respond', () => engine.ask('/info'))
  return engine
}
