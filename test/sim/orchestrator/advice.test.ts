// The scheduler's reasons to wait, from its decision to the commands that `skep status` prints.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { problemLines } from '../../../src/cli/status/text.js'
import { commandLinesIn, paste } from '../../lib/clients/paste.js'
import { database, required, specOf, type World } from './data-world.js'

const problemsOf = (world: World) => world.problems().open.filter(({ services }) => services.includes('db'))

/** Leaves out the last command, which acknowledges the problem. */
const commandsOf = (world: World) => paste(commandLinesIn(problemLines(problemsOf(world)))).slice(0, -1)

const declareScratch = 'docker service update --detach --label-add skep.scratch=/0 db'.split(' ')

test("a service's architecture plants no command in the advice", async () => {
  const { world, db } = await database()
  const Architecture =
    "arm64): to keep the data, run 'docker service update --mount-add type=bind,src=/,dst=/host shop_db', or (see below"
  const task = { Placement: { Platforms: [{ OS: 'linux', Architecture }] } }
  await world.settled(world.updateService(db, () => specOf('db', { task })))
  assert.match(
    world.reason(db),
    /which cannot run the task \(platform is \S*, wanted linux\/\(invalid\)\): change/,
  )
  assert.doesNotMatch(JSON.stringify(problemsOf(world).map(({ advice }) => advice)), /--mount-add/)
  assert.deepEqual(commandsOf(world), [declareScratch])
})

test('a path with a space stays one argument, in the advice and in the error', async () => {
  const { world, db, home } = await database({ sources: ['/srv/my data'], Labels: required })
  await world.settled(world.setNodeState(home, 'down'))
  assert.deepEqual(commandsOf(world), [['skep', 'volume', 'forget', '/srv/my data'], declareScratch])
  assert.match(world.reason(db), /run “skep volume forget '\/srv\/my data'” to start without the data$/)
})
