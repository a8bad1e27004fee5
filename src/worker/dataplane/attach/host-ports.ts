import type { Env } from '../../../env/env.js'
import { SwarmError } from '../../../model/errors.js'
import type { Programs } from '../apply/programs.js'
import type { PortMapping } from '../local-endpoint.js'
import { collide, protocolOf, type HostSocket } from '../plan/published.js'

/** A port of a container that the host publishes for it. Any host port of the range will do; 0 to 0: any at all. */
export interface DesiredHostPort extends Omit<PortMapping, 'hostPort'> {
  readonly from: number
  readonly to: number
}

/** Where Docker looks for a port when the user names none: the kernel's own default for outgoing connections. */
const firstFreePort = 32768
const lastFreePort = 60999

/**
 * Picks the ports of a container.
 * @param taken those of the other containers.
 * @throws {SwarmError} AlreadyExists, in Docker's words, when a port is in use.
 */
export async function chooseHostPorts(
  env: Env,
  programs: Programs,
  desired: readonly DesiredHostPort[],
  taken: readonly PortMapping[],
): Promise<readonly PortMapping[]> {
  if (desired.length === 0) return []
  const listeners = await listListeners(programs)
  const chosen: PortMapping[] = []
  for (const { from, to, ...port } of desired) {
    const candidates = from === 0 ? anyPort(env) : range(from, to)
    const used = [...taken, ...chosen, ...listeners]
    const hostPort = candidates.find((hostPort) => {
      const candidate = { ...port, hostPort }
      return !used.some((other) => collide(other, candidate))
    })
    if (hostPort === undefined) {
      const place = `${port.hostAddr ?? '0.0.0.0'}:${from}`
      throw new SwarmError('AlreadyExists', `Bind for ${place} failed: port is already allocated`)
    }
    chosen.push({ ...port, hostPort })
  }
  return chosen
}

const range = (from: number, to: number): readonly number[] =>
  Array.from({ length: Math.max(to - from, 0) + 1 }, (_, index) => from + index)

/** All, from a random one on, so that a port is not given to another container soon after it was released. */
function anyPort(env: Env): readonly number[] {
  const all = range(firstFreePort, lastFreePort)
  const start = env.randomInt(all.length)
  return [...all.slice(start), ...all.slice(0, start)]
}

/** Sockets of other programs. Lines of `ss`: `tcp LISTEN 0 511 127.0.0.1:80 0.0.0.0:* users:(("node",pid=12,fd=20))`. */
async function listListeners(programs: Programs): Promise<readonly HostSocket[]> {
  const text = await programs.run('ss', ['-Hlnp', '--tcp', '--udp', '--sctp'])
  return text.split('\n').flatMap((line) => {
    const [protocol = '', , , , local = ''] = line.split(/\s+/)
    const [, address = '', port] = /^\[?(.*?)\]?:(\d+)$/.exec(local) ?? []
    if (port === undefined || line.includes(`pid=${process.pid},`)) return []
    return [
      {
        protocol: protocolOf(protocol),
        hostPort: Number(port),
        ...(address !== '*' && { hostAddr: address }),
      },
    ]
  })
}
