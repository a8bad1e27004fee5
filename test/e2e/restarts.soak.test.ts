import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { test } from 'node:test'
import { eventually } from '../lib/eventually.js'
import { Skepd } from '../lib/skepd.js'

const restarts = 40
const replicas = 30

interface ListedTask {
  readonly ID: string
  readonly Status: { readonly State: string }
}

/** Keeps all CPUs busy, and returns a function that stops the load. */
function burn(): () => void {
  const burners = Array.from({ length: availableParallelism() }, () =>
    spawn(process.execPath, ['-e', `while (process.ppid === ${process.pid});`], { stdio: 'ignore' }),
  )
  return () => burners.forEach((burner) => burner.kill('SIGKILL'))
}

test(`a single manager on a busy machine is restarted ${restarts} times, and all containers stay`, async (t) => {
  // Run skepd at a low priority, so that its agent needs many seconds for its first session.
  const skepd = await Skepd.start({ wrap: (command, ...args) => ['nice', ['-n', '10', command, ...args]] })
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
  const stopBurning = burn()
  t.after(stopBurning)
  for (let restart = 1; restart <= restarts; restart++) {
    await skepd.restart(restart % 2 === 0 ? 'SIGTERM' : 'SIGKILL')
    assert.deepEqual(await running(), before, `restart ${restart} replaced tasks`)
  }
})
