import type { HostPortClaim } from '../../../src/worker/dataplane/plan/published.js'
import { PortHolder } from '../../../src/worker/dataplane/ports/holder.js'
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { serveCalls } from '../hosts/call-process.js'

/** Holds IPv4 ports of the host that it runs on, for `CallProcess`. */

const holder = new PortHolder({ env: systemEnv(silentLog), proxy: { update: async () => [] } })

const calls = { hold: (claims: readonly HostPortClaim[]) => holder.hold(claims) }

export type PortHolderCalls = typeof calls

serveCalls(calls)
