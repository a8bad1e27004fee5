import { isOnDataPath } from '../../model/data-path.js'
import type { Node } from '../../model/objects.js'
import { sameValue } from './equal.js'

/** Whether tasks must leave the node because it is removed, down or drained. A paused node keeps its tasks. */
export function isInvalidNode(node: Node | undefined): boolean {
  return isLostNode(node) || node?.spec.Availability === 'drain'
}

/**
 * Whether the node is removed or down, so it cannot report that its tasks have stopped. After a mass outage, a down
 * node is not considered lost until the rescheduling delay (`Brake`) ends.
 */
export function isLostNode(node: Node | undefined): boolean {
  if (node === undefined) return true
  return node.status.state === 'down' && node.status.tasksHeldUntilMs === undefined
}

/** Whether the node is being drained and is not down, so its tasks can be moved gradually. */
export function isDraining(node: Node | undefined): boolean {
  return node?.spec.Availability === 'drain' && node.status.state !== 'down'
}

/** Whether the node can carry overlay traffic and accepts new tasks. */
export function canConnect(node: Node | undefined): boolean {
  return node !== undefined && isOnDataPath(node) && (node.spec.Availability ?? 'active') === 'active'
}

/**
 * Whether a node change may affect which services can run on it. Nodes resend their description on each connection, so
 * only the parts that constraints use count.
 */
export function mayChangeEligibility(before: Node | undefined, after: Node | undefined): boolean {
  if (before === undefined || after === undefined) return true
  return (
    before.spec !== after.spec ||
    before.role !== after.role ||
    isLostNode(before) !== isLostNode(after) ||
    (before.status.state === 'disconnected' && after.status.state !== 'disconnected') ||
    before.status.addr !== after.status.addr ||
    (before.description !== after.description && !sameValue(constrained(before), constrained(after)))
  )
}

/** The parts of a description that constraints can use. */
function constrained({ description }: Node): readonly unknown[] {
  return [description?.Hostname, description?.Platform, description?.Engine?.Labels]
}
