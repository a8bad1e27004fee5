// Known faults of the data rule. In each of them, a service lacks its data, and the status passes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../src/model/task-state.js'
import { inspectPath } from '../../../src/worker/data/inspector.js'
import { composed, database, World } from './data-world.js'

const files = { isLocal: true, exists: true, hasFiles: true }
const path = '/no-such-disk/data'
const withPath = { sources: [path], Labels: composed }

function assertStatusFails(world: World): void {
  assert.ok(world.problems().open.length > 0, 'the status passes')
}

/** Lets new tasks report what a real node finds if `path` is on such a file system. */
async function mount(world: World, type: string): Promise<void> {
  const { isLocal } = await inspectPath(path, `20 1 8:1 / / rw - ${type} source rw`)
  world.behaviours.set('app:1', { localMounts: isLocal ? [0] : [] })
}

test(
  'a service does not leave its folder on a tmpfs without a word',
  { todo: 'nodes do not count a folder on a tmpfs as data' },
  async () => {
    const world = await World.create()
    await mount(world, 'tmpfs')
    const db = await world.deploy('db', withPath)
    await world.settled(world.setAvailability(world.where(db), 'drain'))
    assertStatusFails(world)
  },
)

test(
  'the status fails if a task finds a local folder where its share was mounted',
  { todo: 'nothing records that the path was on a network file system' },
  async () => {
    const world = await World.create()
    await mount(world, 'nfs4')
    const db = await world.deploy('db', withPath)
    await mount(world, 'ext4')
    await world.settled(world.report(world.running(db)[0]?.id ?? '', TaskState.Failed))
    assertStatusFails(world)
  },
)

test(
  'the status fails if a service without replicas has lost its volume',
  { todo: 'a node looks at a volume only for a task' },
  async () => {
    const { world, db, home } = await database()
    world.disks.set(`${home} data`, files)
    await world.scale(db, 0)
    world.disks.clear()
    await world.run(3_600_000)
    assertStatusFails(world)
  },
)
