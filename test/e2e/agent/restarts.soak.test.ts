import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

const restarts = 6
const replicas = 30
/** With this share of a core, the agent needs many seconds for its first session. */
const coreShare = 0.1

interface ListedTask {
  readonly ID: string
  readonly Status: { readonly State: string }
}

/**
 * Slows skepd down as a busy machine does, but leaves the cores to other tests: suspends each of its processes while
 * that has used more than its share. Returns a function that ends this.
 */
function starve(skepd: Skepd): () => void {
  const ranMs = () => Number(readFileSync(`/proc/${skepd.pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6
  let since = { pid: skepd.pid, ranMs: ranMs(), atMs: performance.now() }
  const timer = setInterval(() => {
    if (!skepd.running) return
    if (skepd.pid !== since.pid) since = { pid: skepd.pid, ranMs: 0, atMs: performance.now() }
    const isAhead = ranMs() - since.ranMs > coreShare * (performance.now() - since.atMs)
    skepd.signal(isAhead ? 'SIGSTOP' : 'SIGCONT')
  }, 10)
  return () => {
    clearInterval(timer)
    skepd.signal('SIGCONT')
  }
}

test(
  `a single manager on a busy machine is restarted ${restarts} times, and all containers stay`,
  { skip: needs('schedstat') },
  async (t) => {
    const skepd = await Skepd.start()
    t.after(() => skepd.stop())
    const get = async <T>(path: string) => (await skepd.request('GET', path)).json() as T
    const init = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
    assert.equal((await skepd.request('POST', '/swarm/init', { body: init })).status, 200)
    const service = {
      Name: 'web',
      Mode: { Replicated: { Replicas: replicas } },
      TaskTemplate: { ContainerSpec: { Image: 'busybox', Command: ['sleep', '100000'] } },
    }
    assert.equal((await skepd.request('POST', '/services/create', { body: service })).status, 201)
    const running = () =>
      eventually('all tasks to run', async () => {
        const [node] = await get<readonly { Status: { State: string } }[]>('/nodes')
        const tasks = await get<readonly ListedTask[]>('/tasks')
        const ids = tasks.filter(({ Status }) => Status.State === 'running').map(({ ID }) => ID)
        return node?.Status.State === 'ready' && ids.length === replicas && { ids, count: tasks.length }
      })
    const before = await running()
    const stopStarving = starve(skepd)
    try {
      for (let restart = 1; restart <= restarts; restart++) {
        await skepd.restart(restart % 2 === 0 ? 'SIGTERM' : 'SIGKILL')
        assert.deepEqual(await running(), before, `restart ${restart} replaced tasks`)
      }
    } finally {
      stopStarving()
    }
  },
)
