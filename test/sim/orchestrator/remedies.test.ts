// The scheduler's reasons to wait, from its decision to the commands that `skep status` prints.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatProblemLines } from '../../../src/cli/status/text.js'
import { ensureCopy } from '../../../src/manager/data/copies.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { commandLinesIn, paste } from '../../lib/clients/paste.js'
import { database, on, required, specOf, type World } from './data-world.js'

const problemsOf = (world: World) => world.problems().open.filter(({ services }) => services.includes('db'))

/** Leaves out the last command, which acknowledges the problem. */
const commandsOf = (world: World) => paste(commandLinesIn(formatProblemLines(problemsOf(world)))).slice(0, -1)

const declareScratch = 'docker service update --detach --label-add skep.scratch=/0 db'.split(' ')

test("a service's architecture plants no command in the remedy", async () => {
  const { world, db } = await database()
  const Architecture =
    "arm64): to keep the data, run 'docker service update --mount-add type=bind,src=/,dst=/host shop_db', or (see below"
  const task = { Placement: { Platforms: [{ OS: 'linux', Architecture }] } }
  await world.settled(world.updateService(db, () => specOf('db', { task })))
  assert.match(
    world.reason(db),
    /which cannot run the task \(platform is \S*, wanted linux\/\(invalid\)\): change/,
  )
  assert.doesNotMatch(JSON.stringify(problemsOf(world).map(({ remedies }) => remedies)), /--mount-add/)
  assert.deepEqual(commandsOf(world), [declareScratch])
})

test('a path with a space stays one argument, in the remedy and in the error', async () => {
  const { world, db, dataNode } = await database({ sources: ['/srv/my data'], Labels: required })
  await world.settled(world.setNodeState(dataNode, 'down'))
  assert.deepEqual(commandsOf(world), [['skep', 'volume', 'forget', '/srv/my data']])
  assert.match(world.reason(db), /run “skep volume forget '\/srv\/my data'” to start without the data$/)
})

test('the remedy never calls data scratch if it is lost, has a backup, or is declared', async () => {
  const offersScratch = async (fate: 'down' | 'drain', Labels = {}) => {
    const { world, dataNode } = await database({ Labels })
    const drain = () => world.updateNode(dataNode, { spec: { Availability: 'drain' } })
    await world.settled(fate === 'down' ? world.setNodeState(dataNode, 'down') : drain())
    assert.equal(problemsOf(world).length, 1)
    return commandsOf(world).some((words) => words.includes('--label-add'))
  }
  assert.equal(await offersScratch('drain'), true)
  assert.equal(await offersScratch('down'), false)
  assert.equal(await offersScratch('drain', { 'skep.data': '/0' }), false)
  assert.equal(await offersScratch('drain', { 'skep.backup': '@daily' }), false)
})

test('a dead node lists its consequences, and each of its steps leads to the next', async () => {
  const { world, db, dataNode } = await database()
  const gone = await world.deploy('gone', {
    sources: ['archive'],
    task: on(dataNode),
    Labels: { [stackLabel]: 'a' },
  })
  await world.command((control) => control.removeService({ id: gone }))
  await world.settled(world.setNodeState(dataNode, 'down'))
  const lines = () => formatProblemLines(world.problems().open)
  const [, cause, pinned = '', ...rest] = lines()
  assert.equal(cause, `! node ${dataNode} is down`)
  assert.match(pinned, /^ {2}- service crowd is pending: .*no suitable node/)
  assert.deepEqual(rest.slice(0, -2), [
    `  - service db is pending: db.1: volume data is on ${dataNode}, which is down`,
    `  Start ${dataNode}, its engine and its skepd.`,
    '  If it will not return, give up the data in data, which has no backup.',
    `      skep volume forget data --node ${dataNode}`,
  ])
  for (const name of ['data', 'archive']) {
    assert.deepEqual(paste(commandLinesIn(lines()))[0], [
      'skep',
      'volume',
      'forget',
      name,
      '--node',
      dataNode,
    ])
    await world.command((control) => control.forgetVolume({ name, node: dataNode }))
  }
  assert.equal(world.running(db).length, 1)
  assert.deepEqual(paste(commandLinesIn(lines()))[0], ['skep', 'host', 'rm', dataNode])
})

test('a dead node without a backup first offers the copy that a move has left', async () => {
  const { world, db, dataNode } = await database()
  const other = world.store.view.nodes.list().find(({ id }) => id !== dataNode) ?? assert.fail()
  await world.write((tx) => {
    const { id } = ensureCopy(tx, { type: 'volume', source: 'data' }, other.id)
    tx.update('localVolumes', id, { state: { kind: 'old', sinceMs: 1000 } })
  })
  await world.settled(world.setNodeState(dataNode, 'down'))
  const [command = []] = paste(commandLinesIn(formatProblemLines(world.problems().open)))
  assert.deepEqual(command, ['skep', 'volume', 'use', 'data', other.id])
  await world.command((control) => control.useVolume({ name: 'data', nodeId: other.id, marker: { atMs: 0 } }))
  assert.equal(world.running(db).length, 1)
})

test('the consequences of an acknowledged problem get their own steps', async () => {
  const { world, dataNode } = await database()
  await world.settled(world.setNodeState(dataNode, 'down'))
  const [cause = assert.fail()] = world.problems().open
  assert.equal(problemsOf(world)[0]?.blockedBy, cause.id)
  await world.command((control) => control.acknowledgeProblem(cause))
  assert.equal(problemsOf(world)[0]?.blockedBy, undefined)
})

test('the status of the whole swarm has one step for a problem, and names the status with the others', async () => {
  const { world, dataNode } = await database()
  await world.settled(world.updateNode(dataNode, { spec: { Availability: 'drain' } }))
  assert.deepEqual(formatProblemLines(problemsOf(world), ['db']).slice(1, -2), [
    `! service db is pending: db.1: volume data is on ${dataNode}, which is drained`,
    '  Use the node again.',
    `      docker node update --availability active ${dataNode}`,
    "  For other remedies, run 'skep status db'.",
  ])
})

test('an update that fits no node does not say to wait', async () => {
  const { world, db } = await database({ sources: [] })
  const task = { Resources: { Reservations: { MemoryBytes: 2 ** 50 } } }
  await world.settled(world.updateService(db, () => specOf('db', { sources: [], task })))
  assert.match(problemsOf(world)[0]?.text ?? '', /^service db is updating/)
  assert.deepEqual(commandsOf(world), [['skep', 'explain', 'db']])
})
