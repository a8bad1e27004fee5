import { DockerEngine } from '../../src/worker/engine/index.js'
import type { Env } from '../../src/env/env.js'
import { eventually } from './eventually.js'

/** The engine at a socket, once it has answered. On a busy machine, its first answers take longer than skepd waits. */
export async function openAnsweringEngine(env: Env, socketPath: string): Promise<DockerEngine> {
  const engine = await DockerEngine.open(env, socketPath)
  await eventually('the engine to answer', () => engine.ask('/info'))
  return engine
}
