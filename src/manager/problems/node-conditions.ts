import { groupBy } from '../../env/group-by.js'
import type { NodeCondition } from '../../model/nodes/node-condition.js'
import { portKeptMinutes, publishedText } from '../../model/networks/host-ports.js'
import { getHostname, type Node, type Task } from '../../model/objects.js'
import { argv } from '../../model/text/shell.js'
import { isActiveTask } from '../../model/tasks/task-predicates.js'
import type { View } from '../../store/schema.js'
import { nodeArgument } from '../policy/node-argument.js'
import { problemId, type Remedy, type Findings } from './problem.js'

/** Shows what the nodes' doctors have found, if it affects a service. */
export function findNodeConditions(view: View): Findings {
  const found = view.nodes
    .unsorted()
    .filter(({ status }) => status.state === 'ready')
    .flatMap((node) =>
      (node.conditions ?? []).map((condition) => ({
        node,
        condition,
        services: listAffectedServices(view, node, condition),
      })),
    )
    .filter(({ services }) => services.length > 0)
  const faults = found.filter(({ condition }) => condition.isFault)
  const risks = groupBy(
    found.filter(({ condition }) => !condition.isFault),
    ({ condition }) => condition.text,
  )
  return {
    problems: faults.map(({ node, condition, services }) => ({
      id: problemId('condition', node.id, condition.port ?? condition.text),
      text: placed(condition.text, [node]),
      services,
      ...(condition.port === undefined
        ? { kind: 'node-fault', remedies: [examine] }
        : { kind: 'port-taken', remedies: suggestPortRemedies(nodeArgument(view, node), services[0] ?? '') }),
    })),
    warnings: [...risks].map(([text, same]) => ({
      text: `${placed(
        text,
        same.map(({ node }) => node),
      )}; see 'skep doctor --all'`,
      services: [...new Set(same.flatMap(({ services }) => services))].sort(),
    })),
  }
}

const placed = (text: string, nodes: readonly Node[]) =>
  `on ${nodes.map(getHostname).sort().join(', ')}: ${text.replaceAll('\n', ' ').replace(/\.$/, '')}`

export const examine: Remedy = {
  text: 'Examine the nodes, and do what the result says.',
  command: argv('skep doctor --all'),
}

const suggestPortRemedies = (host: string, service: string): readonly Remedy[] => [
  { text: `Publish another port, or stop the program or container that has this one on ${host}.` },
  {
    text: `A program that has stopped keeps its port for ${portKeptMinutes} minutes, unless you restart the service.`,
    command: argv('docker service update --detach --force', service),
  },
]

/** Returns the sorted names of the services in a condition's scope. */
function listAffectedServices(
  view: View,
  { id }: Node,
  { port, network, limits }: NodeCondition,
): readonly string[] {
  const isAffected = ({ networks, spec }: Task) =>
    (network === undefined ||
      networks.some(({ networkId }) => view.networks.get(networkId)?.spec.Name === network)) &&
    (limits === undefined || limits.some((limit) => (spec.Resources?.Limits?.[limit] ?? 0) > 0))
  const tasks = view.tasks.by('node', id).filter((task) => isActiveTask(task) && isAffected(task))
  const local = new Set(tasks.flatMap(({ serviceId }) => view.services.get(serviceId) ?? []))
  const services =
    port === undefined
      ? [...local]
      : view.services
          .unsorted()
          .filter((service) =>
            service.endpoint?.ports.some(
              (published) =>
                publishedText(published) === port && (published.PublishMode !== 'host' || local.has(service)),
            ),
          )
  return services.map(({ spec }) => spec.Name).sort()
}
