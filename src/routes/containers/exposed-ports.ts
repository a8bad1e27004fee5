import { exposeLabel } from '../../model/stacks/container-names.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import type { RouteContext } from '../context.js'
import type { ContainerRewriter, InspectedContainer, ListedContainer } from './rewriter.js'

/** Limits the work for each container in a list, because `expose` can have ranges of thousands of ports. */
const maxPorts = 100

/**
 * Shows a Compose service's `expose` and the targets of its `ports` as exposed ports, where proxies look for them.
 * These ports are not set on the real container, because the agent would then wait for a port that the container may
 * never open.
 */
export function createExposedPortRewriter({ names }: RouteContext): ContainerRewriter {
  const indexTasks = () => new Map(names.listLocal().map(({ task }) => [task.id, task]))
  return {
    isActive: () => names.listLocal().length > 0,
    inspect(container) {
      const task = indexTasks().get(container.Config?.Labels?.[taskIdLabel] ?? '')
      return task === undefined ? container : addExposedPorts(container, listExposedPorts(task))
    },
    list(containers) {
      const tasks = indexTasks()
      return containers.map((container) => {
        const task = tasks.get(container.Labels?.[taskIdLabel] ?? '')
        return task === undefined ? container : addListedPorts(container, listExposedPorts(task))
      })
    },
  }
}

/** Returns ports such as `80/tcp`. */
function listExposedPorts({ spec, endpoint }: Pick<AssignedTask, 'spec' | 'endpoint'>): readonly string[] {
  const ports = new Set<string>()
  for (const { TargetPort = 0, Protocol } of endpoint?.ports ?? [])
    ports.add(`${TargetPort}/${Protocol || 'tcp'}`)
  const entries = spec.ContainerSpec?.Labels?.[exposeLabel]?.split(',') ?? []
  for (const entry of entries) {
    const [, first, last = first, protocol = 'tcp'] =
      /^(\d{1,5})(?:-(\d{1,5}))?(?:\/(\w+))?$/.exec(entry) ?? []
    if (first === undefined) continue
    for (let port = Number(first); port <= Number(last) && ports.size < maxPorts; port++)
      ports.add(`${port}/${protocol.toLowerCase()}`)
  }
  return [...ports]
}

function addExposedPorts(container: InspectedContainer, ports: readonly string[]): InspectedContainer {
  const { Config, NetworkSettings } = container
  const all = [...Object.keys(Config?.ExposedPorts ?? {}), ...ports]
  if (all.length === 0) return container
  const unpublished = Object.fromEntries(all.map((port) => [port, null]))
  return {
    ...container,
    Config: { ...Config, ExposedPorts: Object.fromEntries(all.map((port) => [port, {}])) },
    NetworkSettings: { ...NetworkSettings, Ports: { ...unpublished, ...NetworkSettings?.Ports } },
  }
}

function addListedPorts(container: ListedContainer, ports: readonly string[]): ListedContainer {
  const Ports = [...(container.Ports ?? [])]
  const listed = new Set(Ports.map(({ PrivatePort, Type }) => `${PrivatePort}/${Type}`))
  for (const port of ports) {
    const [number, Type = 'tcp'] = port.split('/')
    if (!listed.has(port)) Ports.push({ PrivatePort: Number(number), Type })
  }
  return { ...container, Ports }
}
