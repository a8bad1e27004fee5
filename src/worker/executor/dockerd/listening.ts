// Waits until a container's server listens, by polling the sockets in its network namespace. A dialled port is one to
// which an HTTP proxy or the routing mesh sends connections. port-check.ts decides what counts as ready.
import { existsSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { sleep, type Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import type { PortFault } from '../../../model/objects.js'
import { commands, commitNftables, statements } from '../../dataplane/dns/monitor/nftables.js'
import {
  isOnLoopback,
  listListeningSockets,
  type ListeningSocket,
} from '../../dataplane/ports/listening-sockets.js'
import { listenTimeoutMs } from '../interface.js'
import {
  checkPorts,
  isTcp,
  parsePortNumber,
  type DialledPort,
  type PortCheck,
  type Redirect,
} from './port-check.js'

/**
 * While waiting for a container to listen, we poll its sockets. During the first `listenTimeoutMs`, the pause between
 * polls grows from this minimum to `maxPauseMs`.
 */
const minPauseMs = 20
const maxPauseMs = 500
/**
 * After `listenTimeoutMs`, polling keeps slowing down. The limit is lower with dialled ports, because clients may be
 * waiting.
 */
const maxLatePauseMs = { dialled: 5000, other: 3600_000 }

export interface WatchedContainer {
  /** The path of its network namespace. A PID would not work, because the engine may be in another PID namespace. */
  readonly sandbox: string
  readonly ports: readonly DialledPort[]
  /** True if it has passed a health check. */
  readonly isHealthy: boolean
}

/**
 * Waits until a container is ready for connections (see `checkPorts`). If a server listens on only one address of its
 * container, such as that of its host name, an nftables rule redirects the dialled address there. After the promise
 * resolves, polling continues until all dialled ports are open or `signal` aborts, so that late ports get their
 * redirects too.
 * @param onFault gets the result of each check.
 * @returns the open ports, such as `tcp/80`. Undefined if the namespace is gone, or its sockets cannot be listed.
 */
export function untilListening(
  env: Env,
  container: WatchedContainer,
  signal: AbortSignal,
  onFault: (fault: PortFault | undefined) => void,
): Promise<ReadonlySet<string> | undefined> {
  return new Promise((resolve, reject) => {
    let wasReady = false
    watchPorts(env, container, signal, ({ isReady, fault }, sockets) => {
      if (!wasReady) onFault(fault)
      wasReady ||= isReady
      if (isReady) resolve(new Set(sockets.flatMap((socket) => (isOnLoopback(socket) ? [] : socket.port))))
    }).then(
      () => resolve(undefined),
      (error: unknown) => {
        if (signal.aborted) return reject(error)
        env.log.debug({ err: error }, "cannot list a container's sockets; not waiting for its ports")
        return resolve(undefined)
      },
    )
  })
}

/** Whether other containers can connect to any port in a network namespace. True if that is not visible here. */
export function hasServerSocket(sandbox: string): boolean {
  if (!existsSync(sandbox)) return true
  return checkPorts([], listListeningSockets(sandbox, true), { isHealthy: false, isLate: true }).isReady
}

/** Checks the ports until all are open, or the namespace is gone. */
async function watchPorts(
  env: Env,
  { sandbox, ports, isHealthy }: WatchedContainer,
  signal: AbortSignal,
  onCheck: (check: Pick<PortCheck, 'isReady' | 'fault'>, sockets: readonly ListeningSocket[]) => void,
): Promise<void> {
  const startMs = env.monotonicMs()
  let installed: readonly Redirect[] = []
  while (existsSync(sandbox)) {
    const ageMs = env.monotonicMs() - startMs
    // Relax the conditions shortly before the agent's timeout, so that at least one relaxed check comes first.
    const isLate = ageMs >= listenTimeoutMs - 2 * maxPauseMs
    const sockets = listListeningSockets(sandbox, isLate || !ports.every(isTcp))
    const check = checkPorts(ports, sockets, { isHealthy, isLate })
    // Keep the redirects of a server that has closed its socket, because it may only be reloading.
    const isNew = check.redirects.some(
      (redirect) => !installed.some((other) => isDeepStrictEqual(redirect, other)),
    )
    const fault = isNew ? install(sandbox, check.redirects) : undefined
    onCheck(fault === undefined ? check : { isReady: false, fault }, sockets)
    if (isNew && fault === undefined) installed = check.redirects
    if (fault === undefined && check.isComplete) return
    await sleep(env, pauseMs(ageMs, ports.length > 0), signal)
  }
}

const table = 'skep_inbound'

/** Replaces the redirects in a container's namespace. @returns a fault if the kernel refuses them. */
function install(sandbox: string, redirects: readonly Redirect[]): PortFault | undefined {
  const { ipDaddr, dport, dnatTo } = statements
  const rules = redirects.map(({ port, from, to }) => {
    const match = dport(isTcp({ port }) ? 'tcp' : 'udp', parsePortNumber(port))
    return commands.addRule(table, 'sk_redirect', ipDaddr(from), match, dnatTo(to, parsePortNumber(port)))
  })
  try {
    commitNftables(sandbox, [
      commands.addTable(table),
      commands.flushTable(table),
      commands.addChain(table, 'sk_redirect', 'nat', -110, 'prerouting'),
      ...rules,
    ])
    return undefined
  } catch (error) {
    return {
      text: `listens on one address only, to which no redirect works: ${errorText(error)}`,
      listensElsewhere: true,
    }
  }
}

function pauseMs(ageMs: number, isDialled: boolean): number {
  if (ageMs < listenTimeoutMs) return Math.min(minPauseMs + ageMs / 3, maxPauseMs)
  return isDialled ? Math.min(ageMs / 20, maxLatePauseMs.dialled) : Math.min(ageMs / 4, maxLatePauseMs.other)
}
