import type { Env } from '../../../env/env.js'
import { SwarmError } from '../../../model/errors.js'
import type { CommandRunner } from '../apply/command-runner.js'
import type { PortMapping } from '../local-endpoint.js'
import { hostListeners } from '../ports/host-listeners.js'
import { collide, parseProtocol } from '../plan/published.js'

/** A container port to publish on one host port in the range `from` to `to`. If both are 0, any free port will do. */
export interface DesiredHostPort extends Omit<PortMapping, 'hostPort'> {
  readonly from: number
  readonly to: number
}

/** Start of the range from which Docker picks unspecified host ports: the kernel's default ephemeral port range. */
const firstFreePort = 32768
const lastFreePort = 60999

/**
 * Chooses the host ports of a container.
 * @param taken the host ports of the other containers.
 * @param bindAddress the host's address for ports that specify no address.
 * @throws {SwarmError} AlreadyExists, with Docker's text, when a port is in use.
 */
export async function chooseHostPorts(
  env: Env,
  runner: CommandRunner,
  desired: readonly DesiredHostPort[],
  taken: readonly PortMapping[],
  bindAddress?: string,
): Promise<readonly PortMapping[]> {
  if (desired.length === 0) return []
  const listeners = (await hostListeners(runner)).map(({ protocol, port, address }) => ({
    protocol: parseProtocol(protocol),
    hostPort: port,
    hostAddr: address,
  }))
  const chosen: PortMapping[] = []
  for (const { from, to, ...given } of desired) {
    const port = { ...(bindAddress !== undefined && { hostAddr: bindAddress }), ...given }
    const candidates = from === 0 ? anyPort(env) : range(from, to)
    const used = [...taken, ...chosen, ...listeners]
    const hostPort = candidates.find((hostPort) => {
      const candidate = { ...port, hostPort }
      return !used.some((other) => collide(other, candidate))
    })
    if (hostPort === undefined) {
      const address = `${port.hostAddr ?? '0.0.0.0'}:${from}`
      throw new SwarmError('AlreadyExists', `Bind for ${address} failed: port is already allocated`)
    }
    chosen.push({ ...port, hostPort })
  }
  return chosen
}

const range = (from: number, to: number): readonly number[] =>
  Array.from({ length: Math.max(to - from, 0) + 1 }, (_, index) => from + index)

/** Returns all ephemeral ports, starting at a random one, so that a just-released port is unlikely to be reused. */
function anyPort(env: Env): readonly number[] {
  const all = range(firstFreePort, lastFreePort)
  const start = env.randomInt(all.length)
  return [...all.slice(start), ...all.slice(0, start)]
}
