import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { dockerEnvironment } from '../../client/endpoint.js'
import { getTarget } from '../target.js'

/**
 * Runs the docker CLI against the daemon of `skep`, and returns its exit code. `skep cp` relies on it, because `docker
 * cp` already extracts archives from a hostile container safely.
 */
export async function runDocker(args: readonly string[]): Promise<number> {
  const docker = spawn('docker', args, { stdio: 'inherit', env: dockerEnvironment(getTarget().variables) })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    const forward = () => docker.kill(signal)
    process.on(signal, forward)
    docker.once('exit', () => process.off(signal, forward))
  }
  await once(docker, 'exit').catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'ENOENT' ? new Error('needs the docker CLI on this machine: install it') : error
  })
  return docker.signalCode === null ? (docker.exitCode ?? 1) : 128 + constants.signals[docker.signalCode]
}
