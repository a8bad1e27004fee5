import { handle } from '../../../wire/rpc/server.js'
import type { WorkerContext, WorkerPart } from '../../../worker/agent/part.js'
import { probeCall } from '../calls.js'
import { Proxies } from './proxies.js'

export function httpsOnWorker({ env, tasks }: WorkerContext): WorkerPart & { readonly proxies: Proxies } {
  const proxies = new Proxies(env, tasks)
  const probe = handle(probeCall, async (request) => {
    const fault = await proxies.probe(request)
    return fault === undefined ? {} : { fault }
  })
  return { calls: () => [probe], proxies }
}
