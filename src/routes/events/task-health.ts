import { eventShape, readResponse } from '../../client/responses.js'
import type { HostEngine } from '../../worker/engine/interface.js'
import type { SwarmEvent } from '../../manager/events/event.js'
import { engineEvents } from './engine.js'

const query = {
  filters: JSON.stringify({
    type: ['container'],
    event: ['health_status'],
    label: ['com.docker.swarm.task.id'],
  }),
}

/**
 * Streams health changes of this node's tasks from the engine. The cluster itself learns about health only when an
 * unhealthy task fails.
 * @throws {SwarmError} the errors of `engineEvents`.
 */
export function taskHealth(
  engine: HostEngine,
  signal: AbortSignal,
  onEvent: (event: SwarmEvent) => void,
): Promise<void> {
  return engineEvents(engine, query, signal, (line) => {
    const event = toHealthEvent(line)
    if (event !== undefined) onEvent(event)
  })
}

function toHealthEvent(line: string): SwarmEvent | undefined {
  const { Action = '', Actor } = readResponse(eventShape, 'GET /events', line)
  const labels = Actor?.Attributes ?? {}
  const id = labels['com.docker.swarm.task.id']
  const timeNs = /"timeNano":(\d+)/.exec(line)?.[1]
  if (id === undefined || timeNs === undefined || !Action.startsWith('health_status: ')) return undefined
  const attributes = {
    container: Actor?.ID,
    health: Action.slice('health_status: '.length),
    name: labels['com.docker.swarm.task.name'],
    node: labels['com.docker.swarm.node.id'],
    service: labels['com.docker.swarm.service.id'],
    'service.name': labels['com.docker.swarm.service.name'],
  }
  return {
    type: 'task',
    action: 'health',
    id,
    attributes: Object.fromEntries(
      Object.entries(attributes).filter((pair): pair is [string, string] => pair[1] !== undefined),
    ),
    timeNs: BigInt(timeNs),
  }
}
