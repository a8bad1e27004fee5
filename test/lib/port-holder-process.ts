import { readdirSync } from 'node:fs'
import { HostPrograms } from '../../src/worker/dataplane/apply/programs.js'
import type { ProxyCandidate } from '../../src/worker/dataplane/plan/mesh.js'
import type { HostPortClaim } from '../../src/worker/dataplane/plan/published.js'
import { loadLibc } from '../../src/worker/dataplane/netlink/libc.js'
import { listeningSockets } from '../../src/worker/dataplane/ports/listening-sockets.js'
import { PortHolder } from '../../src/worker/dataplane/ports/holder.js'
import { Ipv6Proxy } from '../../src/worker/dataplane/ports/ipv6-proxy.js'
import { ContainerListeners } from '../../src/worker/dataplane/ports/listeners.js'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { serveCalls } from './call-process.js'

/** Holds ports of the host that it runs on, for `CallProcess`. */

const libc = await loadLibc()
const programs = new HostPrograms()
const env = systemEnv(silentLog)
const holder = new PortHolder({ env })
const listeners = new ContainerListeners(
  env,
  (sandbox) => listeningSockets(libc, programs, sandbox),
  () => undefined,
)

const calls = {
  hold: (claims: readonly HostPortClaim[]) => holder.hold(claims),
  /** Each call finds the running proxy again, as a restarted skepd does. */
  proxy: async (containers: readonly ProxyCandidate[]) =>
    new Ipv6Proxy(env, '/run').update(await listeners.ipv4Only(containers)),
  problem: (claim: HostPortClaim) => holder.problem(claim),
  warnings: () => holder.warnings,
  openFiles: () => readdirSync('/proc/self/fd').length,
}

export type PortHolderCalls = typeof calls

serveCalls(calls)
