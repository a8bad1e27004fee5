import { existsSync } from 'node:fs'
import { isOnLoopback, listeningSockets } from '../../dataplane/ports/listening-sockets.js'
import { sleep, type Env } from '../../../env/env.js'
import type { PortConfig } from '../../../model/spec/index.js'
import { listenTimeoutMs } from '../interface.js'

/**
 * While waiting for a container to listen, we poll its sockets. During the first `listenTimeoutMs`, the pause between
 * polls grows from this minimum to `maxPauseMs`.
 */
const minPauseMs = 20
const maxPauseMs = 500
/** If a container is still not listening after `listenTimeoutMs`, polling keeps slowing down, up to this interval. */
const maxLatePauseMs = 3600_000
/** Start of Linux's default ephemeral port range. A UDP socket in this range is probably a client, not a server. */
const firstEphemeralPort = 32_768

const isTcp = (port: string) => port.startsWith('tcp/')
const isEphemeral = (port: string) => Number(port.split('/')[1]) >= firstEphemeralPort

/**
 * Waits until a container listens on all its published ports, or on any TCP port if it publishes none. Once
 * `listenTimeoutMs` has almost passed, it settles for any TCP or UDP server socket. If the container's sockets cannot
 * be listed, it stops waiting.
 * @param sandbox path of the container's network namespace. A PID would not work, because the engine may be in another
 * PID namespace.
 * @param required TCP ports for which no other port can stand in.
 */
export async function untilListening(
  env: Env,
  sandbox: string,
  ports: readonly PortConfig[],
  signal: AbortSignal,
  required: readonly number[] = [],
): Promise<void> {
  const expected = ports.flatMap(({ Protocol = 'tcp', TargetPort = 0 }) =>
    Protocol === 'sctp' ? [] : `${Protocol === 'udp' ? 'udp' : 'tcp'}/${TargetPort}`,
  )
  const isReady = (open: readonly string[], isLate: boolean) => {
    if (!required.every((port) => open.includes(`tcp/${port}`))) return false
    if (isLate) return open.some((port) => isTcp(port) || !isEphemeral(port) || expected.includes(port))
    return expected.length > 0 ? expected.every((port) => open.includes(port)) : open.some(isTcp)
  }
  const startMs = env.monotonicMs()
  try {
    while (existsSync(sandbox)) {
      const ageMs = env.monotonicMs() - startMs
      const isLate = ageMs >= listenTimeoutMs - 2 * maxPauseMs
      const sockets = listeningSockets(sandbox, isLate || !expected.every(isTcp))
      const open = sockets.filter((socket) => !isOnLoopback(socket)).map(({ port }) => port)
      if (isReady(open, isLate)) return
      await sleep(env, pauseMs(ageMs), signal)
    }
  } catch (error) {
    signal.throwIfAborted()
    env.log.debug({ err: error }, "cannot list a container's sockets; not waiting for its ports")
  }
}

function pauseMs(ageMs: number): number {
  return ageMs < listenTimeoutMs
    ? Math.min(minPauseMs + ageMs / 3, maxPauseMs)
    : Math.min(ageMs / 4, maxLatePauseMs)
}
