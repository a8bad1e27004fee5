import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { adviseOnKeptLeftovers } from '../../../src/cli/prune/kept-leftovers.js'
import { formatPrunedLeftovers } from '../../../src/cli/volume/leftover-text.js'
import { newId } from '../../../src/env/id.js'
import { listCopies } from '../../../src/manager/data/copies.js'
import { isUnconfirmed, parseVolumeName } from '../../../src/model/volumes/local-volumes.js'
import { aNode } from '../../lib/fakes/builders.js'
import { firstSeed, seeds } from '../seeds.js'
import { nodeIds, World, type Name, type Tree } from './world.js'

async function createWorld(t: TestContext, seed = firstSeed): Promise<World> {
  const world = await World.create(seed)
  t.after(() => world.stop())
  return world
}

test('the sources of moves expire after a week, also along a chain and under another name', async (t) => {
  const world = await createWorld(t)
  for (const to of ['b', 'c', 'a']) await world.move('db', to)
  await world.move('files', 'b')
  world.write(world.tree('b', 'files'), 'upload')
  const { volumes } = await world.list()
  assert.deepEqual(
    volumes.flatMap(({ hostname, leftover }) =>
      leftover?.leftAt ? `${hostname}: ${leftover.description}` : [],
    ),
    ['b: old copy, moved to c', 'c: old copy, moved to a', 'a: db before a move', 'a: old copy, moved to b'],
  )
  const planned = (await world.prune('/plan')).leftovers?.filter(({ keptBecause }) => !keptBecause)
  await world.wait(6 * 24)
  assert.deepEqual([planned?.length, world.deleted], [4, []])
  await world.wait(3 * 24)
  assert.deepEqual(world.violations, [])
  assert.deepEqual(
    (await world.list()).volumes.map(({ name, hostname }) => `${name} ${hostname}`),
    ['db a', 'files b'],
  )
})

type Scenes = Record<string, readonly [reason: RegExp, act: (world: World, name: Name) => unknown]>

/** Each scene begins after a move from `a` to `b`. In these, the old copy may have unique files. */
const doubts: Scenes = {
  'a user has added a file': [/have changed or are gone/, (w, name) => w.write(w.tree('a', name), 'note')],
  'its successor has changed one file': [/have changed/, (w, name) => w.write(w.tree('b', name), 'file3')],
  'its successor has lost a file': [/are gone/, (w, name) => w.tree('b', name).files.delete('file3')],
  'its successor has other contents of the same size and time': [
    /have changed/,
    (w, name) => w.initialize(w.tree('b', name)),
  ],
  'its successor is huge': [/too large/, (w, name) => w.write(w.tree('b', name), 'huge')],
  'its successor was forgotten': [/nowhere else/, (w, name) => w.forget(name)],
  'its successor is from a backup': [
    /nowhere else/,
    (w, name) => w.restore(name, 'c', w.tree('a', name).files),
  ],
  'its service was removed': [
    /nowhere else/,
    (w, name) => w.stopTask(name).then(() => w.store.update((tx) => tx.remove('services', name))),
  ],
}

/** In these, the swarm may have to return to the old copy. */
const obstacles: Scenes = {
  'its successor is down': [/out of reach/, (w) => w.setState('b', 'down')],
  'its successor is gone': [/is missing/, (w, name) => w.disk('b').delete(name)],
  'its successor was emptied': [/is empty/, (w, name) => w.tree('b', name).files.clear()],
  'its successor is from a snapshot': [
    /has data from/,
    (w, name) => Object.assign(w.tree('b', name).marker ?? {}, { atMs: 1 }),
  ],
  'a backup has replaced its successor, and is down': [
    /out of reach/,
    (w, name) => w.restore(name, 'c', w.tree('a', name).files).then(() => w.setState('c', 'down')),
  ],
  'the swarm was restored': [/yet to confirm/, (w) => w.restoreSwarm()],
  'a backup has a lock': [
    /is running/,
    (w, name) =>
      w.store.update((tx) =>
        tx.update('localVolumes', w.findCurrent(name)?.id ?? '', {
          lock: { kind: 'backup', ownerId: 'job' },
        }),
      ),
  ],
  'its successor’s node runs 0.2.0': [
    /needs an upgrade/,
    (w) =>
      w.store.update((tx) => tx.update('nodes', 'b', { build: { release: '0.2.0', clusterVersion: 3 } })),
  ],
}

for (const [what, [reason, act]] of Object.entries({ ...doubts, ...obstacles }))
  test(`an old copy stays if ${what}`, async (t) => {
    for (const name of ['db', 'files'] as const) {
      const world = await createWorld(t)
      await world.move(name, 'b')
      await act(world, name)
      const row = (await world.prune()).leftovers?.find(({ nodeId }) => nodeId === 'a')
      assert.match(row?.keptBecause ?? 'deleted', reason)
      await world.wait(9 * 24)
      assert.deepEqual(world.deleted, [])
      await world.pruneVolumes()
      assert.equal(world.disk('a').has(name), what in obstacles, 'after `skep prune --volumes`')
    }
  })

test('an old copy stays if it changes, or becomes the data, during its check', async (t) => {
  for (const act of [(w: World) => w.write(w.tree('a', 'db'), 'note'), (w: World) => w.use('db', 'a')]) {
    const world = await createWorld(t)
    await world.move('db', 'b')
    let surveys = 0
    world.afterSurvey = () => ++surveys === 4 && act(world)
    assert.match((await world.prune()).leftovers?.[0]?.keptBecause ?? '', /just changed/)
  }
})

test('a copy with later writes stays after a user has returned to its source', async (t) => {
  const world = await createWorld(t)
  await world.move('db', 'b')
  world.write(world.tree('b', 'db'), 'file1')
  await world.move('db', 'c')
  await world.use('db', 'a')
  await world.prune()
  assert.deepEqual(world.deleted, [])
})

test('one command deletes what a prune has kept, and spares what is in use or a user has', async (t) => {
  const world = await createWorld(t)
  await world.move('db', 'b')
  world.write(world.tree('b', 'db'), 'file1')
  await world.move('files', 'b')
  world.tree('a', 'files').containers.push('shell')
  world.createTree('c', 'mine')
  world.createTree('c', 'skep-move-0123456789ab-empty')
  world.initialize(world.createTree('c', 'skep-move-0123456789ab-half'))
  const pruned = await world.prune()
  assert.deepEqual(world.deleted, ['c skep-move-0123456789ab-empty'])
  assert.match(
    formatPrunedLeftovers(pruned.leftovers ?? [], false).join('\n'),
    /^db +a +7 B +.* ago +old copy, moved to b$/m,
  )
  assert.match(
    adviseOnKeptLeftovers(pruned, 'a').join('\n'),
    /2 leftovers.*\n +skep prune --volumes --node a$/,
  )

  const listDisks = () => nodeIds.map((id) => [...world.disk(id).keys()].join(' '))
  const before = listDisks()
  const planned = await world.pruneVolumes(true)
  assert.deepEqual(listDisks(), before)
  const { leftovers = [], errors } = await world.pruneVolumes()
  assert.deepEqual([leftovers.map(({ keptBecause }) => keptBecause), errors], [[undefined, undefined], []])
  assert.deepEqual(leftovers, planned.leftovers)
  assert.deepEqual(listDisks(), ['files', 'db files', 'mine'])
})

test('a prune gives a leftover that the swarm may need a command of its own', async (t) => {
  const world = await createWorld(t)
  await world.move('db', 'b')
  await world.setState('b', 'down')
  const text = formatPrunedLeftovers((await world.prune()).leftovers ?? [], false).join('\n')
  const [, name = '', node = ''] = /^ +skep volume rm (\S+) --node (\S+)$/m.exec(text) ?? []
  assert.deepEqual([await world.remove(name, node), world.disk('a').has('db')], [200, false])
})

/** Plays one random event of a volume's life. */
async function playEvent(world: World, backups: Map<string, Map<string, string>>): Promise<unknown> {
  const pick = <T>(items: readonly T[]): T => items[world.env.randomInt(items.length)] ?? assert.fail()
  const name = pick(['db', 'files'] as const)
  const nodeId = pick(nodeIds)
  const copy = world.findCurrent(name) ?? assert.fail(name)
  const live = world.tree(copy.nodeId, name)
  const other = nodeId === copy.nodeId ? undefined : world.disk(nodeId).get(name)
  const pickPath = ({ files }: Tree) => pick([...files.keys(), newId(world.env)])
  const canReach = world.isUp(nodeId) && !isUnconfirmed(copy)
  const canMove = canReach && nodeId !== copy.nodeId && world.isUp(copy.nodeId)
  const backup = backups.get(name)
  const move = () => canMove && world.move(name, nodeId)
  const wait = () => world.wait(world.env.randomInt(10 * 24))
  const events = [
    move,
    move,
    move,
    wait,
    wait,
    () => world.prune(),
    () => world.write(live, pickPath(live)),
    () => world.write(live, newId(world.env)),
    () => world.change(live, (files) => files.delete(pickPath(live))),
    () => world.initialize(live),
    () => other && world.write(other, pickPath(other)),
    () => other && world.change(other, (files) => files.clear()),
    () => other?.files.size && world.isUp(nodeId) && world.use(name, nodeId),
    () => backups.set(name, new Map(live.files)),
    () => backup && canReach && world.restore(name, nodeId, backup),
    () => canMove && !other && world.forget(name).then(() => world.startAfresh(name, nodeId)),
    () => world.setState(nodeId, 'down'),
    () => Promise.all(nodeIds.map((id) => world.setState(id, aNode({ id }).status.state))),
    () => world.env.stepClock(30 * 24 * 3600_000),
    async () => {
      await world.restoreSwarm()
      await world.prune()
      await world.store.update((tx) => {
        const copies = ['db', 'files'].flatMap((source) => listCopies(tx, parseVolumeName(source)))
        for (const { id } of copies.filter(isUnconfirmed)) tx.update('localVolumes', id, { state: undefined })
      })
    },
  ]
  return pick(events)()
}

test('no history deletes unique data', async (t) => {
  let deletions = 0
  for (const seed of seeds(10, 300)) {
    const world = await World.create(seed)
    const backups = new Map<string, Map<string, string>>()
    for (let step = 0; step < 80; step++) await playEvent(world, backups)
    await world.stop()
    assert.deepEqual(world.violations, [], `seed ${seed}`)
    deletions += world.deleted.length
  }
  t.diagnostic(`${deletions} deletions`)
  assert.ok(deletions > 0)
})
