import type { Env } from '../../../env/env.js'
import type { IoEnv } from '../../../env/io.js'
import { WorkQueue } from '../../../env/work-queue.js'
import type { LeaderWatch, WatchingNode } from '../../../manager/part.js'
import { noLeaderProblem } from '../../../manager/problems/nodes.js'
import { problemId } from '../../../manager/problems/problem.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { getHostname } from '../../../model/objects.js'
import type { View } from '../../../store/store.js'
import { announceAfterMs, postBackoff, postNotification, remindAfterMs } from './post.js'

const key = 'leader'
const noLeader = noLeaderProblem()

/**
 * Posts to the webhook of `skep.notify` when the swarm has lost its leader, and when it has one again. Without a
 * leader, the store accepts no writes and no control loop runs, so each remaining manager sends its own notification.
 */
export class LeaderLossNotifier implements LeaderWatch {
  readonly #env: Pick<IoEnv, 'web'> & Env
  readonly #node: WatchingNode
  readonly #queue: WorkQueue
  #view: View | undefined
  /** Undefined until the first call of `onLeadership`. */
  #isLost: boolean | undefined
  #changedAtMs = 0
  #posts = 0

  constructor(env: Pick<IoEnv, 'web'> & Env, node: WatchingNode) {
    this.#env = env
    this.#node = node
    this.#queue = new WorkQueue(env, () => queueMicrotask(() => this.#announce()), postBackoff)
  }

  /** @param view provides the webhook's URL. It may belong to a manager that has stopped. */
  onLeadership(view: View, hasLeader: boolean): void {
    this.#view = view
    if (this.#isLost === !hasLeader) return
    this.#isLost = !hasLeader
    this.#changedAtMs = this.#env.nowMs()
    this.#queue.forget(key)
    if (this.#isLost !== this.#node.isAnnounced()) this.#queue.addAfter(key, announceAfterMs)
    else if (this.#isLost) this.#queue.addAfter(key, remindAfterMs)
  }

  stop(): void {
    this.#queue.stop()
  }

  #announce(): void {
    const { nodeId, pauseReason, remember } = this.#node
    const cluster = this.#view && getCluster(this.#view)
    const node = this.#view?.nodes.get(nodeId)
    if (!this.#queue.delete(key) || cluster?.notify === undefined || node === undefined) return
    const isLost = this.#isLost === true
    const isReminder = isLost && this.#node.isAnnounced()
    const notification = {
      id: problemId(nodeId, this.#changedAtMs, this.#posts),
      remark: `This is the view of manager ${getHostname(node)}. ${pauseReason()}`.trim(),
      begun: isLost && !isReminder ? [noLeader] : [],
      lasting: isReminder ? [noLeader] : [],
      ended: isLost ? [] : [noLeader],
    }
    this.#queue.run(key, async () => {
      await postNotification(this.#env, this.#env.web, cluster, notification).catch((error: unknown) => {
        this.#env.log.warn({ err: error }, 'could not send a notification; retrying')
        throw error
      })
      this.#posts++
      if (this.#isLost !== isLost) this.#queue.addAfter(key, announceAfterMs)
      else if (isLost) this.#queue.addAfter(key, remindAfterMs)
      await remember(isLost).catch((error: unknown) =>
        this.#env.log.warn({ err: error }, 'could not save that a notification was sent'),
      )
    })
  }
}
