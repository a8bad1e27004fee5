import { findProblems } from '../../manager/problems/index.js'
import { problemKinds, type Problem } from '../../manager/problems/problem.js'
import { managersIn } from '../../routes/manager-count.js'
import { problemFacts } from '../../routes/status.js'
import type { Collector } from './collector.js'

/** The problems of `skep status`. Every manager reports them. */
export const problemMetrics: Collector = (gauge) => {
  const open = gauge('skep_problems', 'Problems that make skep status fail', ['kind'])
  const accepted = gauge('skep_acknowledged_problems', 'Problems that last, but were acknowledged', ['kind'])

  return (_env, { swarm }) => {
    for (const each of [open, accepted]) each.reset()
    const manager = swarm.localManager()
    if (manager === undefined) return
    const hasLeader = managersIn(manager).some(({ status }) => status.leader)
    const problems = findProblems(problemFacts(manager, hasLeader))
    for (const kind of problemKinds) {
      const count = (list: readonly Problem[]) => list.filter((problem) => problem.kind === kind).length
      open.set({ kind }, count(problems.open))
      accepted.set({ kind }, count(problems.acknowledged))
    }
  }
}
