import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemFiles } from '../../../../src/env/system-files.js'
import { imageKey } from '../../../../src/model/images/image-reference.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { LocalTask } from '../../../../src/worker/agent/disk/cleaner.js'
import { DiskMonitor } from '../../../../src/worker/agent/disk/monitor.js'
import type { EngineDisk, PulledImage } from '../../../../src/worker/executor/engine-disk.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const GiB = 2 ** 30

const taskOf = (Image: string, state: TaskState, containerId?: string, timestampMs = 0): LocalTask => ({
  task: { spec: { ContainerSpec: { Image } }, serviceId: 'web', slot: 1 },
  status: { state, timestampMs, ...(containerId && { container: { containerId, pid: 0, exitCode: 0 } }) },
})

/** A node with a disk of 100 GiB. Each image takes 4 GiB. */
class FakeNode implements EngineDisk {
  readonly env = new SimulatedEnv()
  readonly directories = { root: '/engine', images: '/engine' }
  readonly removed: string[] = []
  readonly monitor: DiskMonitor
  isPulling = false
  pulls = 0
  usedGiB: number
  images: readonly PulledImage[]
  tasks: readonly LocalTask[] = []
  /** Undefined while there is no leader. */
  needed: readonly string[] | undefined = []
  /** The digests of the stored builds, which take 1 GiB each. */
  builds: readonly string[] = []
  readonly reportedPruned: string[] = []
  reports = 0
  onRemoval: () => void = () => undefined

  constructor(usedGiB: number, images: Readonly<Record<string, readonly string[]>>) {
    this.usedGiB = usedGiB
    this.images = Object.entries(images).map(([id, containers]) => ({
      id,
      names: [imageKey(id)],
      containers,
    }))
    const space = () => ({
      freeBytes: (100 - this.usedGiB) * GiB,
      totalBytes: 100 * GiB,
      freeInodes: 0,
      totalInodes: 0,
    })
    this.monitor = new DiskMonitor(this.env, {
      own: { files: { ...systemFiles, space }, dataRoot: '/skep' },
      stored: this,
      engine: this,
      tasks: () => this.tasks,
      onPressure: () => this.reports++,
      session: () => ({
        send: (message) => {
          if (message.type === 'images-query' && this.needed !== undefined)
            this.monitor.onNeeded(message.query, [...this.needed, ...this.needed.map(imageKey)])
          if (message.type === 'images-pruned') this.reportedPruned.push(...message.digests)
        },
      }),
    })
    this.monitor.cleanAbovePercent = 80
  }

  async run(ms = 5000): Promise<readonly string[]> {
    this.monitor.check()
    await this.env.advanceAsync(ms)
    return this.removed
  }

  async prune(unneededOf: (digests: readonly string[]) => Promise<readonly string[]>) {
    const builds = [...(await unneededOf(this.builds))]
    return { builds, storedBytes: this.builds.length * GiB, freedBytes: builds.length * GiB }
  }

  pullImage = () => assert.fail('a cleaning pulls nothing')
  pulledImages = () => Promise.resolve(this.images)
  removableContainers = (ids: readonly string[]) =>
    Promise.resolve(ids.filter((id) => !this.removed.includes(id)))
  removeContainer = (id: string) => Promise.resolve(void this.removed.push(id))
  sizes = () =>
    Promise.resolve({
      imageBytes: new Map(this.images.map(({ id }) => [id, 4 * GiB])),
      volumeBytes: 1,
      buildCacheBytes: 2,
    })

  removeImage({ id }: PulledImage): Promise<void> {
    if (id === 'stuck') return Promise.reject(new Error('it has child images'))
    this.images = this.images.filter((image) => image.id !== id)
    this.usedGiB -= 4
    this.removed.push(id)
    this.onRemoval()
    return Promise.resolve()
  }
}

test('above 80 %, the least recently used images go until the use is below 70 %', async () => {
  const node = new FakeNode(79, {
    stuck: [],
    a: [],
    needed: [],
    running: ['c1'],
    starting: [],
    b: [],
    c: [],
    d: [],
  })
  node.needed = ['needed']
  node.tasks = [taskOf('starting', TaskState.Preparing)]
  assert.deepEqual(await node.run(), [])
  node.usedGiB = 81
  assert.deepEqual(await node.run(), ['a', 'b', 'c'])
})

test('nothing goes without a leader, during a pull, or if cleaning is off', async () => {
  const node = new FakeNode(90, { a: [] })
  node.needed = undefined
  assert.deepEqual(await node.run(80_000), [])
  node.needed = []
  node.isPulling = true
  assert.deepEqual(await node.run(), [])
  node.isPulling = false
  node.monitor.cleanAbovePercent = undefined
  assert.deepEqual(await node.run(), [])
  node.monitor.cleanAbovePercent = 80
  assert.deepEqual(await node.run(), ['a'])
})

test('an image stays if its task or a pull begins during the cleaning', async () => {
  const node = new FakeNode(90, { a: [], b: [], c: [], d: [] })
  node.onRemoval = () => {
    node.tasks = [taskOf('b', TaskState.Assigned)]
    node.isPulling = node.removed.length === 2
  }
  assert.deepEqual(await node.run(), ['a', 'c'])
})

test('the containers of ended tasks go only under pressure, and the last one stays', async () => {
  const node = new FakeNode(90, { a: ['c1'], b: ['c2'], c: ['c3'] })
  node.tasks = ['c', 'b', 'a'].map((image, at) => taskOf(image, TaskState.Failed, `c${3 - at}`, 3 - at))
  assert.deepEqual(await node.run(), [])
  node.usedGiB = 99
  assert.deepEqual(await node.run(), ['c1', 'a', 'c2', 'b'])
  assert.equal(node.monitor.pressure, undefined)
  assert.equal(node.reports, 2)
})

test('a dry run removes nothing, and a prune reports what the engine refuses', async () => {
  const node = new FakeNode(50, { a: [], stuck: [] })
  const kept = { volumeBytes: 1, buildCacheBytes: 2 }
  node.builds = ['old', 'current']
  node.needed = ['current']
  const stored = { builds: ['old'], storedBytes: 2 * GiB }
  const report = { usedPercent: 50, images: ['a', 'stuck'].map(imageKey), containers: 0, kept, ...stored }
  assert.deepEqual(await node.monitor.prune(true), { ...report, freedBytes: 9 * GiB, warnings: [] })
  assert.deepEqual([node.removed, node.reportedPruned], [[], []])
  assert.deepEqual(await node.monitor.prune(false), {
    ...report,
    images: [imageKey('a')],
    freedBytes: 5 * GiB,
    warnings: ['could not remove the image docker.io/library/stuck:latest: it has child images'],
  })
  assert.deepEqual(node.reportedPruned, ['old'])
})
