import { existsSync } from 'node:fs'
import { HostPrograms } from '../../dataplane/apply/programs.js'
import { loadLibc } from '../../dataplane/netlink/libc.js'
import { isOnLoopback, listeningSockets } from '../../dataplane/ports/listening-sockets.js'
import { sleep, type Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import type { PortConfig } from '../../../model/spec/index.js'
import { listenTimeoutMs } from '../interface.js'

/** Until the timeout, the pause between two checks grows with the container's age, within these limits. */
const minPauseMs = 20
const maxPauseMs = 500
/** After the timeout, each pause is as long as the container's age, up to this limit. */
const maxLatePauseMs = 3600_000

const programs = new HostPrograms()

/**
 * Resolves when a container listens on all its published ports or, if it has none, on any TCP port. Shortly before
 * `listenTimeoutMs`, any TCP port or any published port becomes enough. Also resolves if sockets cannot be listed.
 * @param sandbox path of the container's network namespace. A PID would not work if the engine has its own PID
 * namespace.
 */
export async function untilListening(
  env: Env,
  sandbox: string,
  ports: readonly PortConfig[],
  signal: AbortSignal,
): Promise<void> {
  const desired = ports.flatMap(({ Protocol = 'tcp', TargetPort = 0 }) =>
    Protocol === 'sctp' ? [] : `${Protocol === 'udp' ? 'udp' : 'tcp'}/${TargetPort}`,
  )
  const isReady = (open: readonly string[], ageMs: number) =>
    desired.length > 0 && ageMs < listenTimeoutMs - 2 * maxPauseMs
      ? desired.every((port) => open.includes(port))
      : open.some((port) => port.startsWith('tcp/') || desired.includes(port))
  const withUdp = desired.some((port) => port.startsWith('udp/'))
  // If koffi cannot load, fall back to `ss` to list the sockets.
  const libc = await loadLibc().catch(() => undefined)
  const startMs = env.monotonicMs()
  try {
    while (existsSync(sandbox)) {
      const sockets = await listeningSockets(libc, programs, sandbox, withUdp)
      const open = sockets.filter((socket) => !isOnLoopback(socket)).map(({ port }) => port)
      const ageMs = env.monotonicMs() - startMs
      if (isReady(open, ageMs)) return
      await sleep(env, pauseMs(ageMs), signal)
    }
  } catch (error) {
    signal.throwIfAborted()
    env.log.debug({ err: errorText(error) }, "cannot list a container's sockets; not waiting for its ports")
  }
}

function pauseMs(ageMs: number): number {
  return ageMs < listenTimeoutMs
    ? Math.min(minPauseMs + ageMs / 3, maxPauseMs)
    : Math.min(ageMs, maxLatePauseMs)
}
