// Plays events on a new lab. The files `year-*.soak.test.ts` share the events, so that each file fits the time limit.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { needs } from '../../../lib/needs.js'
import { seededRandom } from '../../../lib/fakes/simulated-env.js'
import { firstSeed as seed } from '../../../sim/seeds.js'
import { events, type EventName, type Scene } from './events.js'
import { Lab, type Place } from './lab.js'
import { settle } from './settle.js'

const isEventName = (name: string): name is EventName => name in events

/** Returns the events of one file. Similar events are neighbours in `events`, so each file gets a mix. */
function deckOf(third: number): readonly EventName[] {
  return Object.keys(events)
    .filter(isEventName)
    .filter((_, at) => at % 3 === third - 1)
}

/** Declares the test of a third of the events. @param afterwards runs a further test in the same lab. */
export function testYear(
  third: 1 | 2 | 3,
  afterwards?: (t: TestContext, lab: Lab) => Promise<unknown>,
): void {
  const skip = needs('cli', 'engine', 'nftables', 'apt', 'registry')
  test(`a year in the life, part ${third}, seed ${seed}`, { skip }, async (t) => {
    const lab = await Lab.create()
    t.after(() => lab.stop())
    const played: string[] = []
    try {
      await lab.install()
      await settle(lab, lab.stacks)
      await play(lab, deckOf(third), played)
      console.log(`seed ${seed}: ${played.length} events, ${lab.needlessWaits.length} needless waits`)
      assert.deepEqual(lab.needlessWaits, [])
    } catch (error) {
      console.log([`seed ${seed} failed after these events:`, ...played, await lab.describe()].join('\n'))
      throw error
    }
    await afterwards?.(t, lab)
  })
}

/** Draws events like cards, so that each happens once. */
async function play(lab: Lab, deck: readonly EventName[], played: string[]): Promise<void> {
  const random = seededRandom(seed)
  const pick = <T>(choices: readonly T[]): T =>
    choices[Math.floor(random() * choices.length)] ?? assert.fail('nothing to pick')
  let cards = deck
  while (cards.length > 0) {
    const name = pick(cards)
    cards = cards.filter((card) => card !== name)
    const stack = pick(lab.stacks)
    const service = pick([stack.db, stack.app])
    const place = pick<Place>(['laptop', 'clone', pick(lab.servers)])
    const scene: Scene = { lab, stack, service, dataNode: lab.findDataNode(service), place, pick }
    const title = `${played.length + 1}. ${name} (${service.name} on ${scene.dataNode.name})`
    played.push(title)
    lab.note(`=== ${title}`)
    const startMs = performance.now()
    // In real life, days pass between events. Neither the engines' pulls nor the test's own copies flush their files.
    await Promise.all(lab.servers.map((server) => server.sh('sync -f /srv')))
    await events[name](scene)
    // The checker learns only from a new entry that the dumps have moved.
    const mayMoveDumps = ['drain-with-data', 'move-volume', 'cancel-move'].includes(name)
    const backups = cards.length === 0 || mayMoveDumps ? lab.stacks : pick([[stack], [], []])
    const cures = await settle(lab, backups)
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
    console.log([`seed ${seed}: ${title}: ${seconds} s`, ...cures].join('; '))
  }
}
