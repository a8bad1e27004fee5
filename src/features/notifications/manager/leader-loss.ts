import type { Env } from '../../../env/env.js'
import type { IoEnv } from '../../../env/io.js'
import { WorkQueue } from '../../../env/work-queue.js'
import type { LeaderWatch, WatchingNode } from '../../../manager/part.js'
import { noLeaderProblem } from '../../../manager/problems/nodes.js'
import { problemId } from '../../../manager/problems/problem.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { listChannels } from '../../../model/cluster/notify-url.js'
import { getHostname, type Cluster } from '../../../model/objects.js'
import type { View } from '../../../store/store.js'
import { announceAfterMs, postBackoff, postNotification, remindAfterMs } from './post.js'

/** The queue's other keys are the channels' URLs. */
const allChannels = 'all'
const noLeader = noLeaderProblem()

/** The last message that a channel has accepted. `atMs` is in monotonic time. */
interface Heard {
  readonly isLost: boolean
  readonly atMs: number
  readonly count: number
}

/**
 * Tells each channel of `skep.notify` when the swarm has lost its leader, and when it has one again. Without a leader,
 * the store accepts no writes and no control loop runs, so each remaining manager sends its own notification.
 */
export class LeaderLossNotifier implements LeaderWatch {
  readonly #env: Pick<IoEnv, 'web'> & Env
  readonly #node: WatchingNode
  readonly #queue: WorkQueue
  /** By URL. The disk has only the last message to any channel, so after a restart all count as having heard that. */
  #heard = new Map<string, Heard>()
  #view: View | undefined
  /** Undefined until the first call of `onLeadership`. */
  #isLost: boolean | undefined
  #changedAt = { unixMs: 0, monotonicMs: 0 }

  constructor(env: Pick<IoEnv, 'web'> & Env, node: WatchingNode) {
    this.#env = env
    this.#node = node
    this.#queue = new WorkQueue(env, () => queueMicrotask(() => this.#tick()), postBackoff)
  }

  /** @param view provides the channels. It may belong to a manager that has stopped. */
  onLeadership(view: View, hasLeader: boolean): void {
    this.#view = view
    if (this.#isLost === !hasLeader) return
    this.#isLost = !hasLeader
    this.#changedAt = { unixMs: this.#env.nowMs(), monotonicMs: this.#env.monotonicMs() }
    this.#queue.forget(allChannels)
    if (this.#isLost || this.#node.isAnnounced() || this.#heard.size > 0)
      this.#queue.addAfter(allChannels, announceAfterMs)
  }

  stop(): void {
    this.#queue.stop()
  }

  #tick(): void {
    const keys = this.#queue.take()
    const cluster = this.#view && getCluster(this.#view)
    const node = this.#view?.nodes.get(this.#node.nodeId)
    if (cluster === undefined || node === undefined) return
    const urls = listChannels(cluster).map(({ url }) => url)
    const initial = { isLost: this.#node.isAnnounced(), atMs: this.#env.monotonicMs(), count: 0 }
    this.#heard = new Map(urls.map((url) => [url, this.#heard.get(url) ?? initial]))

    for (const [url, heard] of this.#heard) {
      const isReady = keys.includes(url) || keys.includes(allChannels)
      if (!isReady || this.#queue.isRunning(url)) continue
      const delayMs = this.#findDueTime(heard) - this.#env.monotonicMs()
      if (delayMs > 0) this.#queue.addAfter(url, delayMs)
      else this.#queue.run(url, () => this.#announce(cluster, getHostname(node), url, heard))
    }
  }

  /** Returns the monotonic time of a channel's next message, or Infinity. */
  #findDueTime(heard: Heard): number {
    if (heard.isLost !== this.#isLost) return this.#changedAt.monotonicMs + announceAfterMs
    return heard.isLost ? heard.atMs + remindAfterMs : Infinity
  }

  async #announce(cluster: Cluster, hostname: string, url: string, heard: Heard): Promise<void> {
    const { nodeId, pauseReason, remember } = this.#node
    const isLost = this.#isLost === true
    const notification = {
      id: problemId(nodeId, this.#changedAt.unixMs, heard.count),
      remark: `This is the view of manager ${hostname}. ${pauseReason()}`.trim(),
      begun: isLost && !heard.isLost ? [noLeader] : [],
      lasting: isLost && heard.isLost ? [noLeader] : [],
      ended: isLost ? [] : [noLeader],
    }
    await postNotification(this.#env, this.#env.web, cluster, url, notification).catch((error: unknown) => {
      this.#env.log.warn({ err: error }, 'could not send a notification; retrying')
      throw error
    })
    this.#heard.set(url, { isLost, atMs: this.#env.monotonicMs(), count: heard.count + 1 })
    this.#queue.add(url)
    await remember(isLost).catch((error: unknown) =>
      this.#env.log.warn({ err: error }, 'could not save that a notification was sent'),
    )
  }
}
