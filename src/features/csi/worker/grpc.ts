import grpc from '@grpc/grpc-js'
import protobuf from 'protobufjs'
import { abortable } from '../../../env/abortable.js'
import { SwarmError } from '../../../model/errors.js'
import { csiMessages } from './messages.js'
import type { CsiMethod, CsiMethods } from './plugin.js'

// The gRPC client for CSI plugins. Import this file only with `import()`, so that nodes without a CSI plugin never load
// gRPC.

const { root } = protobuf.parse(csiMessages)

/**
 * Calls a CSI plugin. Each call opens a new connection, so plugin restarts need no special handling.
 * @throws {SwarmError} with the gRPC code and the plugin's message, such as `NOT_FOUND: no such volume`. If `signal`
 * aborts, throws the abort reason instead.
 */
export async function callCsi<M extends CsiMethod>(
  socketPath: string,
  method: M,
  request: CsiMethods[M][0],
  signal: AbortSignal,
): Promise<CsiMethods[M][1]> {
  signal.throwIfAborted()
  const [service = '', name = ''] = method.split('/')
  const { requestType = '', responseType = '' } = root.lookupService(service).methods[name] ?? {}
  const input = root.lookupType(requestType)
  const output = root.lookupType(responseType)
  const client = new grpc.Client(`unix://${socketPath}`, grpc.credentials.createInsecure(), {
    'grpc.enable_channelz': 0,
    'grpc.use_local_subchannel_pool': 1,
  })
  let call: grpc.ClientUnaryCall | undefined
  const response = new Promise<CsiMethods[M][1]>((resolve, reject) => {
    call = client.makeUnaryRequest(
      `/csi.v1.${method}`,
      (message: object) => Buffer.from(input.encode(message).finish()),
      (bytes) => output.toObject(output.decode(bytes), { defaults: true, longs: Number }),
      request,
      (error, result = {}) => (error === null ? resolve(result) : reject(refusal(error))),
    )
  })
  try {
    return await abortable(signal, response)
  } finally {
    call?.cancel()
    client.close()
  }
}

function refusal({ code, details }: grpc.ServiceError): SwarmError {
  return new SwarmError(
    code === grpc.status.NOT_FOUND ? 'NotFound' : 'Unknown',
    `${grpc.status[code]}: ${details}`,
  )
}
