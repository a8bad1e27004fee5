import { existsSync } from 'node:fs'
import { HostPrograms } from '../../dataplane/apply/programs.js'
import { loadLibc } from '../../dataplane/netlink/libc.js'
import { isOnLoopback, listeningSockets } from '../../dataplane/ports/listening-sockets.js'
import { sleep, type Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import type { PortConfig } from '../../model/spec/index.js'

/** How long a service may take that publishes ports, and one that may never listen. */
const publishedMs = 60_000
const otherMs = 10_000
/** The pause between two looks grows with the container's age, within these limits. */
const minPauseMs = 20
const maxPauseMs = 250

const programs = new HostPrograms()

/**
 * Resolves when a container accepts connections: on its published ports or, without any, on some TCP port. Resolves
 * also after a while, because a container need not listen, and when nobody can look.
 * @param sandbox path of the container's network namespace. The engine's PIDs may be others than ours.
 */
export async function untilListening(
  env: Env,
  sandbox: string,
  ports: readonly PortConfig[],
  signal: AbortSignal,
): Promise<void> {
  const wanted = ports.flatMap(({ Protocol = 'tcp', TargetPort = 0 }) =>
    Protocol === 'sctp' ? [] : `${Protocol === 'udp' ? 'udp' : 'tcp'}/${TargetPort}`,
  )
  const isReady = (open: readonly string[]) =>
    wanted.length > 0
      ? wanted.every((port) => open.includes(port))
      : open.some((port) => port.startsWith('tcp/'))
  // Without koffi, `ss` lists the sockets.
  const libc = await loadLibc().catch(() => undefined)
  const startMs = env.monotonicMs()
  try {
    while (existsSync(sandbox)) {
      const sockets = await listeningSockets(libc, programs, sandbox)
      if (isReady(sockets.filter((socket) => !isOnLoopback(socket)).map(({ port }) => port))) return
      const ageMs = env.monotonicMs() - startMs
      if (ageMs >= (wanted.length > 0 ? publishedMs : otherMs)) return
      await sleep(env, Math.min(minPauseMs + ageMs / 10, maxPauseMs), signal)
    }
  } catch (error) {
    signal.throwIfAborted()
    env.log.debug({ err: errorText(error) }, "cannot list a container's sockets; not waiting for its ports")
  }
}
