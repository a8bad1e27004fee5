import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import { isTaskDirty } from '../../../manager/orchestrator/dirty.js'
import { isDrained } from '../../../manager/orchestrator/slot.js'
import { updateRules } from '../../../manager/orchestrator/spec.js'
import { applyVerdict, listCanaries } from '../../../manager/orchestrator/update/canary.js'
import { readLabel } from '../../../model/labels/index.js'
import type { Node, Service } from '../../../model/objects.js'
import { hasRoute, parseRoutes } from '../../../model/services/sites.js'
import { servesAsDesired } from '../../../model/tasks/task-predicates.js'
import { awaitsVerdict } from '../../../model/services/update-state.js'
import { getReleases } from '../../../model/services/releases.js'
import type { View } from '../../../store/store.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import { unevenWeights } from '../uneven-weights.js'
import { listProxyNodes } from './proxy-state.js'
import { askProxy } from './traffic.js'
import { Trial, type TrialFacts } from './trial.js'

const pollMs = 500

/**
 * Control loop for the label `skep.update.errors`. An update of such a service pauses after its first new tasks, the
 * canaries. This loop polls the proxies for request counts, and a `Trial` compares the canaries' error rate with that
 * of the old tasks. The counts are only in memory, so a new leader starts each comparison again.
 */
export function createCanaryLoop(getCallee: CalleeOf): LoopFactory {
  return ({ env, store, newQueue, readEach }) => {
    const { view } = store
    const queue = newQueue()
    /** By service ID. */
    const trials = new Map<string, Trial>()

    function begin(service: Service): void {
      const limit = readLabel(service.spec.Labels, 'skep.update.errors')
      if (limit === undefined || trials.has(service.id)) return
      trials.set(service.id, new Trial(limit, updateRules(service).monitorMs))
      queue.add(wholeCluster)
    }

    /** Each node is polled separately, so that a dead node does not delay the others. */
    async function poll(node: Node): Promise<void> {
      const asked = new Map(trials)
      const report = await askProxy(getCallee, node, [...asked.keys()])
      for (const [id, trial] of asked) {
        const service = view.services.get(id)
        if (service !== undefined)
          queue.errors.tryKey(id, () =>
            trial.record(node.id, report, trialFacts(view, service, env.monotonicMs())),
          )
      }
    }

    async function judge(id: string, trial: Trial): Promise<void> {
      const judged = view.services.get(id)
      const verdict = judged && trial.verdict(trialFacts(view, judged, env.monotonicMs()))
      if (judged === undefined || verdict === undefined) return
      await store.update((tx) => {
        const service = tx.services.get(id)
        if (service?.specVersion === judged.specVersion) applyVerdict(tx, service, verdict)
      })
    }

    readEach('services', view.services.by('http', 'site'), (service) => {
      if (awaitsVerdict(service)) begin(service)
    })
    return {
      name: 'canaries',
      onChange({ table, id, before, after }) {
        if (table !== 'services') return
        const isOpen = after !== undefined && awaitsVerdict(after)
        if (!isOpen || before?.specVersion !== after.specVersion) trials.delete(id)
        if (isOpen) begin(after)
      },
      async tick(work) {
        queue.take()
        if (trials.size === 0) return
        queue.addAfter(wholeCluster, pollMs)
        for (const node of listProxyNodes(view))
          if (!queue.isRunning(node.id)) queue.run(node.id, () => poll(node))
        for (const [id, trial] of trials) await work.tryKey(queue, id, () => judge(id, trial))
      },
    }
  }
}

function trialFacts(view: View, service: Service, nowMs: number): TrialFacts {
  const { id, spec } = service
  const getNode = (nodeId: string | undefined) => view.nodes.get(nodeId)
  const serving = view.tasks.by('service', id).filter(servesAsDesired)
  const routes = parseRoutes(spec.Labels)
  const old = serving.filter(
    (task) =>
      isTaskDirty(service, task, getNode(task.nodeId)) &&
      parseRoutes(task.serviceAnnotations.labels).some((route) => hasRoute(routes, route)),
  )
  // Prefer the tasks of the previous spec as the baseline. Other old tasks may be canaries of an earlier bad release.
  const { previous = service } = getReleases(service)
  const proven = old.filter((task) => !isTaskDirty(previous, task, getNode(task.nodeId)))
  return {
    nowMs,
    canaries: listCanaries(view, service),
    controls: proven.length > 0 ? proven : old,
    weights: unevenWeights(serving),
    delaysDrain: serving.some((task) => isDrained(task, getNode)),
  }
}
