import { Type } from 'typebox'
import type { TakenPort, WantedPort } from '../../model/networks/host-ports.js'
import { defineNodeCall, kilobytes } from '../rpc/index.js'

const port = { protocol: Type.String({ maxLength: 4 }), port: Type.Integer() }

/**
 * Asks a node which of the given ports are already in use on its host, and by which process. `at` lists the host
 * addresses on which a port is wanted. Empty means all.
 */
export const portsCall = defineNodeCall({
  name: 'taken-ports',
  request: Type.Unsafe<readonly WantedPort[]>(
    Type.Array(Type.Object({ ...port, at: Type.Array(Type.String()) })),
  ),
  reply: Type.Unsafe<readonly TakenPort[]>(
    Type.Array(
      Type.Object({
        ...port,
        address: Type.String({ pattern: '^[0-9a-f.:*]{1,45}$' }),
        processName: Type.String({ maxLength: 64 }),
        isContainer: Type.Boolean(),
      }),
    ),
  ),
  limits: { requestBytes: 1024 * kilobytes, replyBytes: 256 * kilobytes, timeoutMs: 5000, perPeer: 4 },
})
