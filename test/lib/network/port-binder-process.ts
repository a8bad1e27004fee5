import type { HostPortClaim } from '../../../src/worker/dataplane/plan/published.js'
import { PortBinder } from '../../../src/worker/dataplane/ports/binder.js'
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { serveCalls } from '../hosts/call-process.js'

/** Holds IPv4 ports of the host that it runs on, for `CallProcess`. */

const binder = new PortBinder({ env: systemEnv(silentLog), proxy: { update: async () => [] } })

const calls = { reserve: (claims: readonly HostPortClaim[]) => binder.reserve(claims) }

export type PortBinderCalls = typeof calls

serveCalls(calls)
