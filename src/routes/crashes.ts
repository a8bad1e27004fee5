import type { FastifyInstance } from 'fastify'
import { getHostname, type Crash, type Task } from '../model/objects.js'
import { formatTime } from '../model/text/time.js'
import type { View } from '../store/store.js'
import { sendJson } from './http/response.js'
import { logOperations } from './schema/logs.js'
import { serve } from './serve.js'
import { selectServices } from './status.js'

/** Limits the response for a large swarm, because a crash has up to 7 KB. */
const maxCrashes = 200

/** The route behind `skep crashes`. */
export function registerCrashRoute(app: FastifyInstance): void {
  serve(app, logOperations.crashes, async ({ access, query }, reply) => {
    const { view } = await access.manager()
    const crashes = selectServices(view, query.name ?? '')
      .flatMap(({ id, spec }) => view.crashes.by('service', id).map((crash) => ({ crash, name: spec.Name })))
      .sort((a, b) => b.crash.endedAtUnixMs - a.crash.endedAtUnixMs)
      .slice(0, maxCrashes)
    return sendJson(reply, { crashes: crashes.map(({ crash, name }) => describeCrash(view, name, crash)) })
  })
}

function describeCrash(view: View, serviceName: string, crash: Crash) {
  const { id: taskId, serviceId, exitCode, error, failure, lastLines, count } = crash
  return {
    serviceId,
    taskId,
    ...describeReplica(view, serviceName, crash),
    endedAt: formatTime(crash.endedAtUnixMs),
    exitCode,
    error,
    failure,
    lastLines,
    count,
    latestAt: formatTime(crash.latestAtUnixMs),
  }
}

/** Names a replica as `skep logs` does: by its slot, or else by its node. */
export function describeReplica(
  view: View,
  serviceName: string,
  { slot, nodeId = '' }: Pick<Task, 'slot' | 'nodeId'>,
) {
  const node = view.nodes.get(nodeId)
  const hostname = node === undefined ? nodeId : getHostname(node)
  return { taskName: `${serviceName}.${slot || hostname}`, serviceName, hostname }
}
