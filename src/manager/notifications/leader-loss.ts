import type { Env } from '../../env/env.js'
import type { Web } from '../../env/web.js'
import { WorkQueue } from '../../env/work-queue.js'
import { clusterOf } from '../../model/cluster-of.js'
import { hostnameOf } from '../../model/objects.js'
import type { View } from '../../store/store.js'
import { noLeader } from '../problems/nodes.js'
import { problemId } from '../problems/problem.js'
import { lastsMs, postBackoff, postNotification } from './post.js'

const key = 'leader'

/**
 * Announces the one problem that no leader can: that there is none. Nothing can be stored then, so each manager that
 * is left speaks for itself, and remembers only in memory what it has said.
 */
export class LeaderLossNotifier {
  readonly #env: Env
  readonly #web: Web
  readonly #view: () => View
  readonly #nodeId: string
  readonly #queue: WorkQueue
  #isLost = false
  #changedAtMs = 0
  #isAnnounced = false

  constructor(env: Env, web: Web, view: () => View, nodeId: string) {
    this.#env = env
    this.#web = web
    this.#view = view
    this.#nodeId = nodeId
    this.#queue = new WorkQueue(env, () => queueMicrotask(() => this.#announce()), postBackoff)
    this.onLeadership(false)
  }

  onLeadership(hasLeader: boolean): void {
    if (this.#isLost !== hasLeader) return
    this.#isLost = !hasLeader
    this.#changedAtMs = this.#env.nowMs()
    this.#queue.forget(key)
    if (this.#isLost !== this.#isAnnounced) this.#queue.addAfter(key, lastsMs)
  }

  stop(): void {
    this.#queue.stop()
  }

  #announce(): void {
    const view = this.#view()
    const [cluster, node] = [clusterOf(view), view.nodes.get(this.#nodeId)]
    if (!this.#queue.delete(key) || cluster?.notify === undefined || node === undefined) return
    const isLost = this.#isLost
    const notification = {
      id: problemId(this.#nodeId, this.#changedAtMs),
      remark: `This is the view of manager ${hostnameOf(node)}.`,
      begun: isLost ? [noLeader] : [],
      ended: isLost ? [] : [noLeader],
    }
    this.#queue.run(key, async () => {
      await postNotification(this.#env, this.#web, cluster, notification).catch((error: unknown) => {
        this.#env.log.warn({ err: error }, 'could not send a notification; retrying')
        throw error
      })
      this.#isAnnounced = isLost
      if (this.#isLost !== isLost) this.#queue.addAfter(key, lastsMs)
    })
  }
}
