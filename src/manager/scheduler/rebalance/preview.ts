import type { Env } from '../../../env/env.js'
import { inSlices } from '../../../env/turns.js'
import type { Service } from '../../../model/objects.js'
import { ClusterFacts } from '../cluster-facts.js'
import type { TimedView } from '../../../store/store.js'
import { findRebalanceObstacle, type Obstacle } from './obstacle.js'
import { MovePlanner, type Move } from './plan.js'
import { forecastNodes } from './rebalancer.js'

export interface RebalancePreview {
  /** The moves, in the order in which they would happen. */
  readonly moves: readonly Move[]
  /** Services that are not moved, and why. */
  readonly obstacles: readonly (Obstacle & { readonly serviceId: string; readonly serviceName: string })[]
}

/** Maximum number of moves in a preview. More may follow once these are done. */
const maxMoves = 1000

/** Returns the moves that rebalancing would make now. It only reads the store, so it works on any manager. */
export async function previewRebalance(
  env: Env,
  { view, clock }: TimedView,
  services: readonly Service[],
  signal: AbortSignal,
): Promise<RebalancePreview> {
  const facts = new ClusterFacts({ view, clock })
  const nodes = await forecastNodes(env, view, signal)
  const planner = new MovePlanner(nodes, facts, { nowMs: Infinity, settleMs: 0 })
  const moves: Move[] = []
  const obstacles: RebalancePreview['obstacles'][number][] = []
  let open: Service[] = []
  const check = (service: Service) => {
    const obstacle = findRebalanceObstacle(service, view.tasks.by('service', service.id), facts)
    if (obstacle === undefined) open.push(service)
    else obstacles.push({ serviceId: service.id, serviceName: service.spec.Name, ...obstacle })
  }
  await inSlices(env, services, check, signal)
  // Plans one move per service in each round, as the rebalancer does.
  while (open.length > 0 && moves.length < maxMoves && !signal.aborted) {
    const round = open
    open = []
    const plan = (service: Service) => {
      const move = planner.next(service, view.tasks.by('service', service.id))
      if (move === undefined || moves.length >= maxMoves) return
      moves.push(move)
      open.push(service)
    }
    await inSlices(env, round, plan, signal)
  }
  return { moves, obstacles }
}
