// Plays a round, with Skep or with its rival.
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { compare, type Outcome } from './compare.js'
import { events } from './events.js'
import type { Journal } from './journal.js'
import { Lab, type Exit } from './lab.js'
import { isAccepted } from './listed.js'
import { Observer } from './observe.js'
import type { Round, Step } from './round.js'

const checkEveryMs = 1000
/** A step is over once nothing is left to wait for, and nothing has changed for this long. It outlasts a warm-up. */
const quietMs = 3500
/** A step is stuck once no scene has made progress for this long. A busy machine is slow, but does make progress. */
const patienceMs = 60_000

/**
 * Returns the outcome of each step.
 * @param expected the rival's outcomes, which Skep gets time to reach. Without them, the rival plays.
 */
export async function play(
  round: Round,
  expected?: readonly Outcome[],
): Promise<{ outcomes: readonly Outcome[]; journal: Journal }> {
  const lab = await Lab.create(round, expected !== undefined)
  const outcomes: Outcome[] = []
  const isBehind = (now: Outcome) => {
    const faults = compare(round, expected ?? [], [...outcomes, now]).filter((one) => !isAccepted(one))
    const failed = faults.filter(({ step }) => step < outcomes.length).map(({ turn }) => turn.scene)
    return faults.some(({ turn, canPass }) => canPass && !failed.includes(turn.scene))
  }
  try {
    await lab.install()
    for (const step of round.steps) {
      lab.journal.step = outcomes.length
      for (const { scene, what } of step.turns) lab.journal.note(scene, `STEP ${outcomes.length}: ${what}`)
      const observer = new Observer(lab, step, expected !== undefined)
      if (step.event === undefined) lab.limitMemory()
      else await events[step.event](lab)
      outcomes.push(await playStep(lab, step, observer, isBehind))
    }
    return { outcomes, journal: lab.journal }
  } finally {
    await lab.stop()
  }
}

async function playStep(
  lab: Lab,
  { turns }: Step,
  observer: Observer,
  isBehind: (now: Outcome) => boolean,
): Promise<Outcome> {
  const exits: Record<string, Exit[]> = {}
  const stuck = new AbortController()
  setMaxListeners(0, stuck.signal)
  const users = turns.map(async ({ scene, commands }, at) => {
    if (commands.length > 0) await sleep(at * 300)
    for (const command of commands) (exits[scene] ??= []).push(await lab.run(scene, command, stuck.signal))
  })
  // Only what is new counts as progress, so that a crash loop cannot keep a step going.
  const seen = new Set<string>()
  let progressMs = performance.now()
  for (;;) {
    const lookedMs = performance.now()
    const { sights, work } = await observer.look()
    const isBusy =
      work.length > 0 || turns.some(({ scene, commands }) => (exits[scene]?.length ?? 0) < commands.length)
    const states = Object.entries(sights).map(([name, { running, starts, sees, answer }]) => [
      name,
      running,
      Math.min(starts, 3),
      sees,
      answer,
    ])
    const before = seen.size
    for (const fact of [exits, isBusy, ...work, ...states]) seen.add(JSON.stringify(fact))
    if (seen.size > before) progressMs = performance.now()

    const outcome = { exits, sights }
    if (lookedMs - progressMs > (isBusy || isBehind(outcome) ? patienceMs : quietMs)) {
      if (work.length > 0)
        for (const { scene } of turns) lab.journal.note(scene, `gave up on ${work.join(', ')}`)
      stuck.abort()
      await Promise.all(users)
      return outcome
    }
    await sleep(checkEveryMs)
  }
}
