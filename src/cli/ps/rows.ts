import { hasProcess, newestFirst } from '../../deploy/tasks.js'
import { groupBy } from '../../env/group-by.js'
import { publishAddrsOfPorts } from '../../model/labels/publish-addr.js'
import { parseNetworkLabels } from '../../model/networks/network-labels.js'
import { isOneOff } from '../../model/services/one-off.js'
import type { RouteResponse } from '../../routes/schema/index.js'
import type { SwarmState, TaskResponse } from '../../routes/schema/types.js'
import { byText } from '../../env/order.js'
import type { ListedService } from '../names/index.js'

export interface RowSources {
  /** The services to list. */
  readonly states: SwarmState['services']
  readonly services: readonly ListedService[]
  readonly nodes: RouteResponse<'GET /nodes'>
  readonly tasks: readonly TaskResponse[]
}

interface Binding {
  /** Absent for all addresses. An IPv6 address has brackets. */
  readonly address?: string
  readonly published: number
  readonly target: number
  readonly protocol: string
}

/** A task, or a service without one. */
export interface Row {
  readonly name: string
  readonly service: string
  readonly stack?: string | undefined
  readonly isOneOff?: boolean
  readonly image: string
  readonly status: string
  /** Published ports such as `8080:80` or `127.0.0.1:53:53/udp`, and the URLs of sites. */
  readonly ports: readonly string[]
  readonly bindings?: readonly Binding[]
  readonly exitCode?: number | undefined
  readonly containerId?: string | undefined
  readonly node?: string | undefined
  readonly since?: string
  readonly error?: string | undefined
}

/** Returns the rows of `skep ps`, sorted by name, and the newest task of a replica first. Pure. */
export function replicaRows(
  { states, services, nodes, tasks }: RowSources,
  withHistory: boolean,
): readonly Row[] {
  const nodeById = new Map(nodes.map((node) => [node.ID, node]))
  const serviceById = new Map(services.map((service) => [service.id, service]))
  const tasksOf = groupBy(newestFirst(tasks), ({ ServiceID }) => ServiceID)
  const rows = states.flatMap(
    ({ serviceId, serviceName, stackName, state, reason, sites = [] }): readonly Row[] => {
      const { spec: Spec, endpoint: Endpoint } = serviceById.get(serviceId) ?? {}
      const slots = groupBy(
        tasksOf.get(serviceId) ?? [],
        ({ Slot, NodeID }) => Slot ?? (Spec?.Mode?.ReplicatedJob ? 0 : NodeID),
      )
      const addressesOf = publishAddrsOfPorts(parseNetworkLabels(Spec?.Labels).publishAddr)
      const isIdle = state === 'stopped' || state === 'scheduled'
      const own = [...slots].flatMap(([slot, all]) =>
        (withHistory ? all : currentTasks(all, isIdle)).map((task): Row => {
          const { State, Timestamp, Err, PortStatus, ContainerStatus } = task.Status
          const node = nodeById.get(task.NodeID ?? '')
          const hostname = node?.Description.Hostname ?? task.NodeID
          const isRestarting = isWanted(task) && State !== 'running' && state === 'failing' && all.length > 1
          const status = isRestarting ? 'restarting' : describeStatus(task, node?.Status.State)
          const published = [
            ...(Endpoint?.Ports ?? []).filter(({ PublishMode }) => PublishMode !== 'host'),
            ...(PortStatus.Ports ?? []),
          ].flatMap(({ PublishedPort = 0, TargetPort = 0, Protocol = 'tcp', PublishMode }) => {
            const port = { published: PublishedPort, target: TargetPort, protocol: Protocol }
            const addresses = PublishMode === 'host' ? [] : addressesOf(PublishedPort, TargetPort, Protocol)
            return addresses.length === 0
              ? port
              : addresses.map((address) => ({
                  address: address.includes(':') ? `[${address}]` : address,
                  ...port,
                }))
          })
          return {
            name: `${serviceName}.${typeof slot === 'number' ? slot : hostname}`,
            service: serviceName,
            stack: stackName,
            isOneOff: isOneOff(Spec ?? {}),
            image: withoutDigest(task.Spec.ContainerSpec?.Image),
            status,
            ports:
              status === 'running'
                ? [...new Set(published.map(bindingText)), ...sites.map(({ url }) => url)]
                : [],
            bindings: hasProcess(task) ? published : [],
            exitCode: ContainerStatus?.ExitCode,
            containerId: ContainerStatus?.ContainerID || undefined,
            node: hostname,
            since: Timestamp,
            error: Err ?? (isRestarting ? all[1]?.Status.Err : undefined),
          }
        }),
      )
      if (own.length > 0) return own
      const image = withoutDigest(Spec?.TaskTemplate?.ContainerSpec?.Image)
      const error = reason || undefined
      return [{ name: serviceName, service: serviceName, image, status: state, ports: [], error }]
    },
  )
  return rows.sort(byText(sortKey))
}

/** Puts `web.2` before `web.10`. `localeCompare` would take a tenth of the command's time to load its tables. */
const sortKey = ({ name }: Row) => name.toLowerCase().replaceAll(/\d+/g, (digits) => digits.padStart(10, '0'))

const withoutDigest = (image = '') => image.replace(/@.*/, '')

function bindingText({ address, published, target, protocol }: Binding): string {
  return `${address ? `${address}:` : ''}${published}:${target}${protocol === 'tcp' ? '' : `/${protocol}`}`
}

/** Returns the newest row with a container of each replica, which is the one that Compose would have. */
export function lastContainers(rows: readonly Row[]) {
  const created = rows.flatMap(({ containerId, ...row }) => (containerId ? { ...row, containerId } : []))
  return [...groupBy(created, ({ name }) => name).values()].flatMap((all) => all.slice(0, 1))
}

export function statusInCompose({ status }: Row): string {
  if (['starting', 'running', 'stopping'].includes(status)) return 'running'
  if (['stopped', 'complete', 'failed', 'shutdown', 'exited'].includes(status)) return 'exited'
  if (status.startsWith('node ')) return 'dead'
  return status === 'restarting' ? status : 'created'
}

const isWanted = ({ DesiredState }: TaskResponse) => DesiredState === 'ready' || DesiredState === 'running'

/** Returns a slot's tasks that run or are about to, or else the newest, unless Skep has ended it. */
function currentTasks(sorted: readonly TaskResponse[], isIdle: boolean): readonly TaskResponse[] {
  const live = sorted.filter((task) => isWanted(task) || task.Status.State === 'running')
  return live.length > 0 || isIdle
    ? live
    : sorted.slice(0, 1).filter(({ Status }) => Status.State !== 'shutdown')
}

function describeStatus({ DesiredState, Status: { State } }: TaskResponse, nodeState = 'removed'): string {
  if (State !== 'running') return State
  if (nodeState !== 'ready') return `node ${nodeState}`
  return DesiredState === 'shutdown' || DesiredState === 'remove' ? 'stopping' : State
}
