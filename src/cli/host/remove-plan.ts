// Plans `skep host rm`: the order in which to drain a node, promote a replacement manager, demote the node and remove
// it. It does no I/O. `remove.ts` runs the steps.
import { argv, quoteCommand } from '../../model/text/shell.js'
import type { LostRestorePlan } from '../../routes/schema/backups.js'
import type { DrainPlan } from '../../routes/schema/placement.js'
import { moveText } from '../drain/drain.js'
import type { ShortPath } from '../names/index.js'
import type { SshContext } from './context.js'
import type { HostInventory } from './facts.js'
import {
  choosePromoted,
  isBeingPromoted,
  isManager,
  isPromotable,
  isVoter,
  describeNode,
  describeSshRemedy,
  type NodeInventory,
} from './swarm.js'
import type { HostPlan, SshStep } from './plan.js'

export interface RemoveStep extends SshStep {
  /** `switch` points this command, and the Docker context if necessary, at another manager. */
  readonly kind: 'drain' | 'promote' | 'switch' | 'demote' | 'leave' | 'remove' | 'restore'
  readonly nodeId: string
}

export interface RemoveInput {
  readonly node: NodeInventory
  readonly nodes: readonly NodeInventory[]
  /** The facts of the node's host, or the reason why there are none. */
  readonly host: HostInventory | string
  readonly drain: DrainPlan
  /** Set for `--lost`. */
  readonly lost?: LostRestorePlan | undefined
  readonly short: ShortPath
  /** Whether the swarm has `skep.witness`. */
  readonly hasBucketWitness: boolean
  /** The manager that this command talks to. */
  readonly managerId: string
  readonly context: Omit<SshContext, 'swarmId'> | undefined
}

/**
 * Finds a node by its name, its ID, its address, or the destination with which it was added.
 * @throws {Error} unless exactly one node matches.
 */
export function findNode(nodes: readonly NodeInventory[], name: string): NodeInventory {
  const withoutUser = (text: string) => text.replace(/^.*@/, '')
  const found = nodes.filter(({ id, hostname, ip, destination }) =>
    [id, hostname, ip, withoutUser(destination)].includes(withoutUser(name)),
  )
  const [node] = found
  if (node === undefined)
    throw new Error(
      `${name} is not in the swarm. Its nodes are ${nodes.map(({ hostname }) => hostname).join(', ')}`,
    )
  if (found.length > 1)
    throw new Error(`${name} fits several nodes. Name one by its ID: see 'docker node ls'`)
  return node
}

/** Decides what `skep host rm` does. It removes the node object last, so that a second run can still find the node. */
export function planRemove(input: RemoveInput): HostPlan<RemoveStep> {
  const { node, nodes, host, drain, lost, short, managerId, context, hasBucketWitness } = input
  const { hostname } = node
  const others = nodes.filter(({ id }) => id !== node.id)
  const voters = others.filter(isVoter)
  const promoted = choosePromoted(
    voters.length,
    [...others.filter(isBeingPromoted), ...others.filter(isPromotable)],
    hasBucketWitness,
  )
  const managers = others.filter((other) => isManager(other) && other.isUp)
  const successor = managers.find(({ id }) => id === managerId) ?? managers[0] ?? promoted[0]
  const isMember = typeof host === 'object' && host.nodeId === node.id
  const hasLeft = typeof host === 'object' && host.state === 'inactive' && host.hostname === hostname

  const step = (kind: RemoveStep['kind'], text: string, { id, destination } = node): RemoveStep => ({
    kind,
    text,
    destination,
    nodeId: id,
  })
  const promotions = promoted.map((other) => step('promote', 'become a manager', other))
  const movesContext = context?.nodeId === node.id
  const isOnlyManager = voters.length === 0
  const steps = [
    // Promote before the drain: if the swarm refuses every successor, the only manager must keep its tasks.
    isOnlyManager && promotions,
    !lost && step('drain', `move the tasks and the data off ${hostname}`),
    // If the node is a dead manager, promote only after its demotion, because adding a member first would raise the
    // quorum.
    !isOnlyManager && node.isUp && promotions,
    (movesContext || managerId === node.id) &&
      step(
        'switch',
        movesContext
          ? `become this machine's Docker context "${context.name}"`
          : 'serve the rest of this command',
        successor,
      ),
    (isManager(node) || node.managerAddr !== undefined) && step('demote', 'become a worker'),
    !isOnlyManager && !node.isUp && promotions,
    isMember && !lost && step('leave', 'leave the swarm'),
    lost
      ? step('restore', `restore the data of ${hostname} on other nodes, and remove the node`)
      : step('remove', `remove the node ${hostname}`),
  ]

  const obstacles = [
    node.role === 'witness' &&
      `${hostname} is a witness. Stop it, and run ${quoteCommand(argv('docker node rm', describeNode(nodes, node.id)))}`,
    others.length === 0
      ? `${hostname} is the only node. Add another host first. To end the swarm, run \`docker swarm leave --force\` there`
      : successor === undefined &&
        `${hostname} is the only manager. Run 'docker node promote NODE' for another node first`,
    node.isUp &&
      !lost &&
      node.role !== 'witness' &&
      !isMember &&
      !hasLeft &&
      `${typeof host === 'string' ? host : `${node.destination} is another host`}. ${describeSshRemedy(nodes, node.id)}`,
    drain.obstacles.map(
      ({ name, users, reason }) => `cannot move ${short(name)} of ${users.join(', ')}: ${reason}`,
    ),
    lost !== undefined &&
      node.isUp &&
      `${hostname} still responds, so its data is newer than the backups. Leave out --lost. If you have just switched it off, wait until 'docker node ls' shows it as down`,
    lost !== undefined &&
      !node.isUp &&
      isMember &&
      `${hostname} still responds to ssh. Repair it, or switch it off`,
    node.isUp || lost ? false : describeDataRefusal(drain, describeNode(nodes, node.id)),
    // The tasks of a lost node have already left it, or wait.
    (lost ? [] : drain.tasks)
      .filter(({ outcome }) => outcome === 'be stranded')
      .map(
        ({ taskName, reason }) =>
          `${taskName} can run nowhere else: ${reason}. Change its service, or scale it to 0`,
      ),
  ]

  const notes = [
    drain.moves.length > 0 &&
      [...drain.moves.map((move) => moveText(move, short)), 'A service is down while its data moves.'].join(
        '\n',
      ),
    lost ? describeRestores(hostname, lost, short) : [],
    (lost ? [] : drain.tasks)
      .filter(({ outcome }) => outcome === 'wait' || outcome === 'move without its data')
      .map(({ taskName, outcome, reason }) => `WARNING: ${taskName} will ${outcome}: ${reason}`),
    !isMember &&
      !hasLeft &&
      `${hostname} does not respond. If it comes back, run \`docker swarm leave --force\` there.`,
    voters.length + promoted.length === 2 &&
      !hasBucketWitness &&
      "Two managers remain, and the swarm needs both. Add a host, or run 'docker node demote NODE' for one of them.",
    `Take ${hostname} out of your DNS records and firewall rules. It keeps its packages, its volumes and its standalone containers.`,
  ]
  const present = <T>(items: readonly (T | false)[]) => items.filter((item): item is T => item !== false)
  return { steps: present(steps.flat()), notes: present(notes.flat()), obstacles: present(obstacles.flat()) }
}

function describeDataRefusal({ removalRefusal }: DrainPlan, name: string): string | false {
  if (removalRefusal === undefined) return false
  return `${removalRefusal}. To restore it from the backups, run ${quoteCommand(argv('skep host rm --lost', name))}`
}

function describeRestores(hostname: string, plan: LostRestorePlan, short: ShortPath): string[] {
  const { restores, unsaved, refusals, warnings } = plan
  const restored = restores.map(
    ({ replica, volumes, restoredFrom }) =>
      `${replica} gets ${volumes.map(short).join(', ')} from the backup of ${restoredFrom}.`,
  )
  const risks = [
    ...restores.flatMap((restore) => restore.warnings),
    ...warnings,
    ...unsaved.map(
      ({ replica, volume }) =>
        `${short(volume)} has no backup, so ${replica} will wait. To start it empty, run ${quoteCommand(argv('skep volume forget', volume))}`,
    ),
    ...refusals.map((refusal) => `${hostname} will stay in the swarm, because of ${refusal}`),
  ]
  return [
    [`Switch ${hostname} off first, in case it has only lost its network.`, ...restored].join('\n'),
    ...(risks.length === 0 ? [] : [risks.map((risk) => `WARNING: ${risk}`).join('\n')]),
  ]
}
