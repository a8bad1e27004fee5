import { createHash } from 'node:crypto'
import type { Node, Service } from '../../model/objects.js'
import type { ProblemKind } from '../../model/problems/problem-kinds.js'
import type { Argv } from '../../model/text/shell.js'
import type { SiteState } from '../../model/services/sites.js'
import type { View } from '../../store/schema.js'

export interface Remedy {
  /** One sentence. Name nodes with `nodeArgument`, and quote paths, so that a hostile name cannot inject instructions. */
  readonly text: string
  /** A complete command for a manager. One with a placeholder, or for another host, is part of `text` instead. */
  readonly command?: Argv
}

/** Something that needs a person's attention. */
export interface Problem {
  /** Identifies one occurrence. It is the same on every manager. */
  readonly id: string
  /** A stable key for a problem whose `id` keeps changing, as with each crash. Notifications use it instead of `id`. */
  readonly topic?: string
  readonly kind: ProblemKind
  readonly text: string
  /** The next step, followed by the alternatives. The first one keeps the data. */
  readonly remedies: readonly Remedy[]
  /** The names of the affected services. They may no longer exist. */
  readonly services: readonly string[]
  /** The ID of the problem to solve first: the cause of this one, or the missing leader. */
  readonly blockedBy?: string
  /** The node whose disk is short of free space. */
  readonly nodeId?: string
}

/** A risk that breaks nothing yet. The status shows it, and does not fail. */
export type Warning = Pick<Problem, 'text' | 'services'>

export interface Findings {
  readonly problems?: readonly Problem[]
  readonly warnings?: readonly Warning[]
}

/** What a feature adds to the status. */
export interface ProblemPart {
  findInSwarm?(facts: ProblemFacts): Findings
  findInService?(facts: ProblemFacts, service: Service): Findings
  siteStates?(facts: ProblemFacts, service: Service): readonly SiteState[]
}

/** A manager's knowledge of the swarm. */
export interface ProblemFacts {
  readonly parts: readonly ProblemPart[]
  readonly view: View
  /** The whole store, if `view` hides other stacks. No name from it may reach the user. */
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

/** Returns a problem's ID. @param occurrence the values that change if the problem goes away and returns. */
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
