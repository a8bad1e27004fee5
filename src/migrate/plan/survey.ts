// Builds the preview of a migration operation (switch to Skep, undo or finish): what it will do, and what blocks it.
import { stopTimeoutSeconds } from '../../model/tasks/task-predicates.js'
import { counted } from '../../model/text/units.js'
import {
  migrationPort,
  type Goal,
  type Inventories,
  type Inventory,
  type MigrationPlan,
  type MigrationReport,
  type PlannedHost,
} from '../protocol.js'
import { getHostname, isRunning, type SkepSwarm, type SwarmObjects } from '../swarm-objects.js'
import { changesSince, computeDigests } from './changes.js'
import { listDifferences } from './differences.js'
import {
  createVolumeLookup,
  findPlacements,
  isRenumbered,
  isSpread,
  keepsPreviousSpec,
  updatePlacements,
  indexPlacedTasks,
  indexRunningTasks,
} from './placements.js'
import { idleDataTexts } from './idle-data.js'
import { getNodeAddress, type DockerSwarm } from './objects.js'
import { obstacleIf, findObstacles } from './obstacles.js'

/** The reports of the hosts in the migration, and the errors of those that did not respond. */
export interface HostResponses {
  readonly hosts: readonly PlannedHost[]
  readonly inventories: Inventories
  /** The error for each host that did not respond, by node ID. */
  readonly failures: ReadonlyMap<string, string>
}

type PlanContent = Omit<MigrationPlan, 'id' | 'goal' | 'coordinatorId'>

const unknownChanges =
  "All changes in Skep's swarm. It does not respond, so they cannot be listed. If data has moved since the switch, its service returns to the old copy"

export const listHosts = ({ nodes }: SwarmObjects): readonly PlannedHost[] =>
  nodes
    .map((node) => ({
      nodeId: node.ID,
      hostname: getHostname(node),
      addr: getNodeAddress(node),
      ...(node.ManagerStatus?.Addr !== undefined && { managerAddr: node.ManagerStatus.Addr }),
      wasActive: node.Spec.Availability === 'active',
    }))
    .sort((a, b) => a.hostname.localeCompare(b.hostname, 'en', { numeric: true }))

/** Returns the plan with the addresses that its hosts have now in Skep's swarm. */
export function withCurrentAddresses(plan: MigrationPlan, now: SwarmObjects | undefined): MigrationPlan {
  const addresses = new Map(now?.nodes.map((node) => [node.ID, getNodeAddress(node)]))
  return {
    ...plan,
    hosts: plan.hosts.map((host) => ({ ...host, addr: addresses.get(host.nodeId) || host.addr })),
  }
}

export const isManager = ({ managerAddr }: PlannedHost): boolean => managerAddr !== undefined

/** Whether the hosts in `some` include a majority of the managers in `all`. */
export const hasMajority = (some: readonly PlannedHost[], all: readonly PlannedHost[]): boolean =>
  2 * some.filter(isManager).length > all.filter(isManager).length

export function reportSwitch(swarm: DockerSwarm, responses: HostResponses, nowMs: number): MigrationReport {
  const { objects, hidden, inventories } = swarm
  const { nodes, services, tasks, networks, secrets, configs, unlockKey } = objects
  const stacks = new Set(services.flatMap(({ Spec }) => Spec.Labels?.['com.docker.stack.namespace'] ?? []))
  const logins = services.filter(({ ID }) => hidden.logins.get(ID)?.current)
  const managers = nodes.filter(({ ManagerStatus }) => ManagerStatus !== undefined)
  // Leaves out nodes that are down, because `findObstacles` already reports them, with a more useful remedy.
  const isReady = ({ nodeId }: PlannedHost) =>
    nodes.some(({ ID, Status }) => ID === nodeId && Status.State === 'ready')
  const ofHosts = reportHosts('switch', { ...responses, hosts: responses.hosts.filter(isReady) })
  return {
    ...ofHosts,
    summary: [
      `${counted(nodes.length, 'node')} (${counted(managers.length, 'manager')}), with labels and certificates`,
      `${counted(services.length, 'service')}, ${counted(stacks.size, 'stack')} and ${counted(logins.length, 'registry login')}`,
      `${counted(networks.length, 'network')}, ${counted(secrets.length, 'secret')} and ${counted(configs.length, 'config')}`,
      `The root CA${unlockKey === '' ? '' : ', the unlock key'} and the join tokens`,
      `${counted(tasks.filter(isRunning).length, 'running task')}. Each restarts once, on its node, with its volumes but without its logs`,
    ],
    differences: [
      'A copy of /var/lib/docker/swarm no longer saves the swarm, because that directory will be gone. Change such backup jobs to "skep backup file"',
      ...listDifferences(objects, inventories),
      ...idleDataTexts(objects, inventories),
      ...ofHosts.differences,
    ],
    obstacles: [...findObstacles(swarm, nowMs), ...ofHosts.obstacles],
  }
}

export function planSwitch({ objects, inventories }: DockerSwarm): PlanContent {
  return {
    hosts: listHosts(objects),
    graceSeconds: computeGracePeriod(objects),
    digests: computeDigests(objects),
    placements: findPlacements(objects, inventories, indexPlacedTasks(objects)),
  }
}

/**
 * Previews what undoing the migration would do.
 * @param skep the state of Skep's swarm, or undefined if it does not respond or does not exist yet.
 */
export function reportUndo(
  plan: MigrationPlan,
  skep: SkepSwarm | undefined,
  responses: HostResponses,
): MigrationReport {
  const now = skep?.objects
  const { placements } = planUndo(plan, skep, responses.inventories)
  const getHostName = (id: string) => plan.hosts.find(({ nodeId }) => nodeId === id)?.hostname ?? id
  const added = (now?.nodes ?? []).filter(({ ID }) => !plan.hosts.some(({ nodeId }) => nodeId === ID))
  const hasSkep = [...responses.inventories.values()].some(({ phase }) => phase === 'skep')
  const ofHosts = reportHosts('undo', responses)
  return {
    ...ofHosts,
    summary: [
      `${counted(responses.hosts.length, 'node')}, with the services and settings from before the switch`,
    ],
    differences: [
      ...placements
        .filter(({ nodeIds }) => nodeIds.length > 0)
        .map((placement) => {
          const { name, nodeIds, slots, volumes } = placement
          const mounts = volumes.length > 0 ? ', and mounts its anonymous volumes by name' : ''
          const numbers =
            isSpread(placement) && isRenumbered(placement)
              ? `. Its slots (${slots.join(', ')}) start at 1 again, and so mount other volumes`
              : ''
          return `${name} gets a constraint for ${[...new Set(nodeIds)].map(getHostName).join(', ')}${mounts}${numbers}`
        }),
      ...inactiveHosts(responses.hosts, now),
    ],
    lostChanges: [
      ...(now === undefined
        ? [unknownChanges].filter(() => hasSkep)
        : [...changesSince(plan.digests, now), ...lostVolumes(now, placements, responses.inventories)]),
      ...placements
        .filter((placement) => !keepsPreviousSpec(placement))
        .map(({ name }) => `the previous spec of ${name}, so "docker service rollback" will change nothing`),
    ],
    lostContainers: [...ofHosts.lostContainers, ...strandedContainers(plan, responses)],
    obstacles: [
      ...added.map((node) => ({
        problem: `Node ${getHostname(node)} joined after the switch, so Docker does not know it`,
        remedy: 'Move its volumes away, let it leave the swarm, and remove it with "docker node rm"',
      })),
      ...plan.hosts.filter(isManager).flatMap(({ nodeId, hostname, addr }) =>
        obstacleIf(
          responses.hosts.some((host) => host.nodeId === nodeId && host.addr !== addr),
          `Manager ${hostname} has a new address, and Docker knows it only at ${addr}`,
          'Give it that address again',
        ),
      ),
      ...obstacleIf(
        !hasMajority(responses.hosts, plan.hosts),
        "Docker's swarm needs most of its managers",
        'Skip fewer of them',
      ),
      ...ofHosts.obstacles,
    ],
  }
}

export function planUndo(
  plan: MigrationPlan,
  skep: SkepSwarm | undefined,
  inventories: Inventories,
): PlanContent {
  if (skep === undefined) return plan
  return {
    ...plan,
    graceSeconds: computeGracePeriod(skep.objects),
    placements: updatePlacements(plan.placements, skep, inventories),
  }
}

export function reportFinish(responses: HostResponses): MigrationReport {
  const { hosts, inventories } = responses
  const ofHosts = reportHosts('finish', responses)
  const late = hosts.filter(({ nodeId }) => (inventories.get(nodeId)?.phase ?? 'skep') !== 'skep')
  return {
    ...ofHosts,
    summary: [`Docker's saved swarm on ${counted(hosts.length, 'host')}. Afterwards, --undo no longer works`],
    obstacles: [
      ...late.map(({ hostname }) => ({
        problem: `Host ${hostname} does not run Skep`,
        remedy: 'Complete the switch with "skep migrate", or go back with "skep migrate --undo"',
      })),
      ...ofHosts.obstacles,
    ],
  }
}

function reportHosts(goal: Goal, { hosts, inventories, failures }: HostResponses): MigrationReport {
  const each = <T>(items: (inventory: Inventory, hostname: string) => readonly T[]) =>
    hosts.flatMap(({ nodeId, hostname }) => {
      const inventory = inventories.get(nodeId)
      return inventory === undefined ? [] : items(inventory, hostname)
    })
  const unreachable = hosts.flatMap(({ nodeId, hostname }) => {
    const failure = failures.get(nodeId)
    const remedy =
      goal === 'switch'
        ? `Install Skep there, restart skepd, and open port ${migrationPort}/tcp for this manager`
        : `Start it. If it is locked, run this command there first. If it is gone for good, add --skip ${hostname}`
    return failure === undefined ? [] : { problem: `Host ${hostname} does not respond: ${failure}`, remedy }
  })
  return {
    goal,
    summary: [],
    differences: each(({ warnings }, name) => warnings.map((text) => `${name}: ${text}`)),
    networkFaults: each(({ networkFaults }, name) => networkFaults.map((text) => `On ${name}, ${text}`)),
    lostChanges: [],
    lostContainers: each(({ lostContainers }, hostname) =>
      lostContainers.map(({ name, reason }) => `${name} on ${hostname}: ${reason}`),
    ),
    obstacles: [
      ...unreachable,
      ...each(({ obstacles }, name) =>
        obstacles.map(({ problem, remedy }) => ({ problem: `On ${name}, ${problem}`, remedy })),
      ),
    ],
  }
}

/**
 * Warns about nodes that run tasks under Skep but were paused or drained before the migration. After an undo, Docker
 * will not start tasks on them.
 */
function inactiveHosts(hosts: readonly PlannedHost[], now: SwarmObjects | undefined): readonly string[] {
  const busyIds = new Set(now?.tasks.filter(isRunning).map(({ NodeID }) => NodeID))
  return hosts
    .filter(({ nodeId, wasActive }) => !wasActive && busyIds.has(nodeId))
    .map(
      ({ hostname, nodeId }) =>
        `${hostname} was paused or drained, so Docker starts no task there until you run "docker node update --availability active ${nodeId}"`,
    )
}

/** Names the standalone containers that Docker will not connect to their swarm networks after an undo. */
function strandedContainers({ digests }: MigrationPlan, { hosts, inventories }: HostResponses) {
  const isNew = (network: string) => !digests.some(({ title }) => title === `network ${network}`)
  return hosts.flatMap(({ nodeId, hostname, wasActive }) =>
    (inventories.get(nodeId)?.attachedContainers ?? []).flatMap(({ name, networks }) => {
      const network = networks.find(isNew)
      if (network !== undefined)
        return `${name} on ${hostname}: Docker has no network ${network}. Create it, and start the container`
      return wasActive
        ? []
        : `${name} on ${hostname}: Docker connects no container on a paused or drained node`
    }),
  )
}

/**
 * Warns about services that lose their anonymous volumes if the migration is undone. Docker could reuse such a volume
 * only by naming it in the service spec, and then all replicas would share it.
 */
function lostVolumes(now: SwarmObjects, placements: MigrationPlan['placements'], inventories: Inventories) {
  const [tasksOf, volumesOf] = [indexRunningTasks(now), createVolumeLookup(inventories)]
  return now.services
    .filter(({ ID }) => placements.some(({ serviceId, volumes }) => serviceId === ID && volumes.length === 0))
    .filter((service) => tasksOf(service).some((task) => volumesOf(task).length > 0))
    .map(
      ({ Spec }) => `the tasks of ${Spec.Name} get empty anonymous volumes. The old ones stay on the hosts`,
    )
}

function computeGracePeriod({ tasks }: SwarmObjects): MigrationPlan['graceSeconds'] {
  const seconds: Record<string, number> = {}
  for (const { ServiceID = '', Spec } of tasks.filter(isRunning))
    seconds[ServiceID] = Math.max(seconds[ServiceID] ?? 0, stopTimeoutSeconds({ spec: Spec }))
  return seconds
}
