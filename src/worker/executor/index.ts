import { DockerEngine, SimulatedEngine, type HostEngine } from '../engine/index.js'
import type { Env } from '../../env/env.js'
import { SwarmError } from '../../model/errors.js'
import { DockerExecutor, type DockerExecutorOptions } from './dockerd/executor.js'
import { parseGenericResources } from './generic-resources.js'
import type { Executor } from './interface.js'
import { nodeCredentials } from './registry/docker-config.js'
import { SimExecutor } from './sim/executor.js'

export * from './interface.js'
export { DockerExecutor } from './dockerd/executor.js'
export { SimExecutor } from './sim/executor.js'

export interface ExecutorOptions extends Omit<DockerExecutorOptions, 'genericResources'> {
  /** The node's generic resources, each as `KIND=VALUE`. */
  readonly genericResources: readonly string[]
}

/** The executor that runs tasks on `engine`. */
export function createExecutor(env: Env, engine: HostEngine, options: ExecutorOptions): Executor {
  const genericResources = parseGenericResources(options.genericResources)
  if (engine instanceof SimulatedEngine) return new SimExecutor(engine.world, { genericResources })
  if (engine instanceof DockerEngine) {
    const preferOfflineImage = process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] === '1'
    const credentials = nodeCredentials(env)
    return new DockerExecutor(env, engine, { ...options, genericResources, preferOfflineImage, credentials })
  }
  throw new SwarmError('Unimplemented', `no executor for ${engine.description}`)
}
