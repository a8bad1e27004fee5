import { Type } from 'typebox'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes, megabytes } from '../../wire/rpc/index.js'

/** How long a site may take to respond. A proxy that cannot connect gives up earlier. */
export const probeTimeoutMs = 12_000

const SiteProbeSchema = Type.Object({
  host: Type.String(),
  path: Type.String(),
  /** The tasks that the request may reach. */
  taskIds: Type.Array(Type.String()),
})
export type SiteProbe = Spec<typeof SiteProbeSchema>

/** Sends one request for a route through the node's proxy. `fault` follows the words "the proxy". */
export const probeCall = defineNodeCall({
  name: 'probe-site',
  request: SiteProbeSchema,
  reply: Type.Object({ fault: Type.Optional(Type.String()) }),
  limits: { requestBytes: megabytes, replyBytes: kilobytes, timeoutMs: probeTimeoutMs + 3000, perPeer: 8 },
})
