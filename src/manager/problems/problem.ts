// The types behind `skep status`. Any manager can compute the problems on demand from the store (see `index.ts`), so
// problems are not stored. Each problem comes with remedies that tell the user what to do.
import { createHash } from 'node:crypto'
import type { DrillStatus, Node, Service } from '../../model/objects.js'
import type { ProblemKind, RemedyKind } from '../../model/problems/problem-kinds.js'
import type { Argv } from '../../model/text/shell.js'
import type { SiteState } from '../../model/services/sites.js'
import type { StandbyStatus } from '../../model/services/standby.js'
import type { View } from '../../store/schema.js'

export interface Remedy {
  /** One sentence. Name nodes with `nodeArgument`, and quote paths, so that a hostile name cannot inject instructions. */
  readonly text: string
  /** A command that can run as is on a manager. Put a command in `text` if it has a placeholder or must run elsewhere. */
  readonly command?: Argv
  /** Set it if `command` is of one of these kinds. */
  readonly kind?: RemedyKind
  /** The least role that can follow it. `addRemedyRoles` derives it, except for a service's manual steps on a host. */
  readonly role?: 'deploy' | 'admin'
}

/** Something that needs a person's attention. */
export interface Problem {
  /** Identifies one occurrence. It is the same on every manager. */
  readonly id: string
  /** A stable key for a problem whose `id` keeps changing, as with each crash. Notifications use it instead of `id`. */
  readonly topic?: string
  readonly kind: ProblemKind
  readonly text: string
  /** The recommended remedy, which must not lose data, followed by the alternatives. */
  readonly remedies: readonly Remedy[]
  /** The names of the affected services. They may no longer exist. */
  readonly services: readonly string[]
  /** The ID of a problem that must be solved first, such as this problem's cause or the loss of the leader. */
  readonly blockedBy?: string
  /** The node that has the problem, if it is one of a single node. */
  readonly nodeId?: string
}

/** A risk that breaks nothing yet. `skep status` shows it, but still exits with 0. */
export type Warning = Pick<Problem, 'text' | 'services' | 'blockedBy'>

export interface Findings {
  readonly problems?: readonly Problem[]
  readonly warnings?: readonly Warning[]
  /** Warnings that say how Skep will bring a service back by itself. A site that is down repeats them. */
  readonly recoveries?: readonly Warning[]
}

/** The hooks through which a feature, such as backups or HTTPS, reports its problems in `skep status`. */
export interface ProblemPart {
  findInSwarm?(facts: ProblemFacts): Findings
  findInService?(facts: ProblemFacts, service: Service): Findings
  siteStates?(facts: ProblemFacts, service: Service): readonly SiteState[]
  standbyStatus?(facts: ProblemFacts, service: Service): StandbyStatus | undefined
  drillStatus?(view: View, services: readonly Service[], unixMs: number): readonly DrillStatus[]
}

/** The input from which a manager finds problems. */
export interface ProblemFacts {
  readonly parts: readonly ProblemPart[]
  readonly view: View
  /** The unfiltered store, if `view` hides stacks that the user may not see. Never show names from it to the user. */
  readonly wholeView?: View
  /** Cluster time. */
  readonly nowMs: number
  /** The wall clock, for the dates in certificates. */
  readonly unixMs: number
  /** False if `view` may be stale. */
  readonly hasLeader: boolean
  /** Returns whether a manager responds to the leader. Undefined if it is not a Raft member. */
  readonly managerStatus: (node: Node) => { readonly reachability: string } | undefined
}

export type ProblemSource = Pick<ProblemFacts, 'parts' | 'managerStatus'>

/** Returns the facts for a control loop, which runs only while the swarm has a leader. */
export function buildLeaderFacts(
  manager: ProblemSource,
  view: View,
  time: Pick<ProblemFacts, 'nowMs' | 'unixMs'>,
): ProblemFacts {
  return {
    ...time,
    view,
    parts: manager.parts,
    hasLeader: true,
    managerStatus: (node) => manager.managerStatus(node),
  }
}

/**
 * Returns a problem's ID, which users acknowledge to silence the problem.
 * @param occurrence the values that identify the problem. They should change if the problem goes away and returns, so
 *   that an old acknowledgement does not silence the recurrence.
 */
export function problemId(...occurrence: readonly (string | number | undefined)[]): string {
  return createHash('sha256').update(JSON.stringify(occurrence)).digest('hex').slice(0, 10)
}

export const nodeProblemId = ({ id, status }: Node): string =>
  problemId('node', id, status.state, status.sinceMs)

/** Returns the `blockedBy` of a problem that cannot end while one of these nodes is down. */
export function blameDownNode(view: View, nodeIds: readonly string[]): Pick<Problem, 'blockedBy'> {
  for (const id of nodeIds) {
    const node = view.nodes.get(id)
    if (node?.status.state === 'down') return { blockedBy: nodeProblemId(node) }
  }
  return {}
}
