// Decides where Skep did worse than its rival.
import type { Exit } from './lab.js'
import type { Sight } from './observe.js'
import type { Service } from './project.js'
import type { Round, Turn } from './round.js'

/** The result of one step. */
export interface Outcome {
  /** The exits of each scene's commands. */
  readonly exits: Readonly<Record<string, readonly Exit[]>>
  /** By `SCENE_SERVICE`. */
  readonly sights: Readonly<Record<string, Sight>>
}

export interface Difference {
  readonly round: Round
  readonly step: number
  readonly turn: Turn
  /** Undefined for the exit of a command. */
  readonly service?: Service
  /** How the command ended with Skep. */
  readonly exit?: Exit
  /** How many more containers of the service Skep started than its rival. */
  readonly extraStarts?: number
  readonly aspect: keyof typeof states | keyof typeof histories | 'fails' | 'succeeds'
  /** Whether it may still pass if the step goes on. */
  readonly canPass: boolean
  readonly text: string
}

interface Pair {
  readonly skep: Sight
  readonly rival: Sight
  /** How many replicas Skep lacked before the step, compared with the rival. Negative if it had more. */
  readonly lacked: number
  /** The replicas of a stack that was removed and deployed again, if the rival started none. Docker has that race. */
  readonly owed: number
  readonly service: Service
  readonly turn: Turn
}

/** Benchmarks measure smaller delays. */
const slackSeconds = 10

const removes = ({ commands }: Turn) => commands[0]?.line === 'remove'

const states = {
  // Docker can leave two tasks in one slot (seed 727104292).
  'runs fewer': ({ skep, rival, service }) => skep.running < Math.min(rival.running, service.replicas),
  'runs more': ({ skep, rival, owed }) => skep.running > Math.max(rival.running, owed),
  'does not run': ({ skep, rival, service }) =>
    service.kind === 'setup' && skep.starts === 0 && rival.starts > 0,
  'sees other settings': ({ skep, rival }) =>
    rival.sees.length > 0 && skep.sees.some((one) => !rival.sees.includes(one)),
  'does not answer': ({ skep, rival }) =>
    skep.running > 0 && skep.answer === undefined && rival.answer !== undefined,
  // Only the override file closes a port. Compose's can also be silent by mistake (seed 145134396).
  'is public': ({ skep, rival, service }) =>
    'ports' in service.override &&
    rival.running > 0 &&
    rival.answer === undefined &&
    skep.answer !== undefined,
  'misses its database': ({ skep, rival, turn }) =>
    skep.answer !== undefined &&
    skep.answer !== rival.answer &&
    rival.answer?.endsWith(` ${turn.scene}_database`) === true,
} satisfies Record<string, (pair: Pair) => boolean>

const histories = {
  'starts more often': ({ skep, rival, lacked, owed, turn }) =>
    skep.starts > (removes(turn) ? owed : 0) &&
    skep.starts > rival.starts + Math.max(0, lacked) + Math.max(0, skep.running - rival.running),
  'loses data': ({ skep, rival }) => (skep.dataFrom ?? 0) > (rival.dataFrom ?? Infinity),
  'runs twice at once': ({ skep, rival, service }) =>
    service.kind !== 'site' && service.replicas === 1 && skep.overlaps === true && rival.overlaps !== true,
  'is silent for longer': ({ skep, rival }) =>
    (skep.silentSeconds ?? 0) > (rival.silentSeconds ?? Infinity) + slackSeconds,
  'pauses for longer': ({ skep, rival, turn }) =>
    turn.what === 'a minute passes' &&
    (skep.pauseSeconds ?? Infinity) > (rival.pauseSeconds ?? Infinity) + slackSeconds,
} satisfies Record<string, (pair: Pair) => boolean>

/** Compares the steps that both have played. */
export function compare(
  round: Round,
  ofRival: readonly Outcome[],
  ofSkep: readonly Outcome[],
): readonly Difference[] {
  const differences: Difference[] = []
  for (const [step, { turns }] of round.steps.entries()) {
    for (const turn of turns) {
      const describe = (what: string, skep: unknown, rival: unknown) =>
        `step ${step} (${turn.what}): ${what}\n  Skep:  ${JSON.stringify(skep)}\n  rival: ${JSON.stringify(rival)}`

      for (const [at, { line }] of turn.commands.entries()) {
        const [rival, skep] = [ofRival, ofSkep].map((outcomes) => outcomes[step]?.exits[turn.scene]?.[at])
        if (rival === undefined || skep === undefined || rival === 'hangs') continue
        if (skep !== 'hangs' && (skep === 0) === (rival === 0)) continue
        const aspect = skep === 0 ? 'succeeds' : 'fails'
        differences.push({
          round,
          step,
          turn,
          exit: skep,
          aspect,
          canPass: false,
          text: describe(`\`${line}\` ${aspect}`, skep, rival),
        })
      }

      const removal = round.steps
        .slice(0, step + 1)
        .findLastIndex((earlier) => earlier.turns.some((one) => one.scene === turn.scene && removes(one)))
      for (const service of turn.services) {
        const sightsIn = (at: number) =>
          [ofRival, ofSkep].map((outcomes) => outcomes[at]?.sights[`${turn.scene}_${service.kind}`])
        const [rival, skep] = sightsIn(step)
        if (rival === undefined || skep === undefined) continue
        const [rivalHad = 0, skepHad = 0] = sightsIn(step - 1).map((sight) => sight?.running)
        const owed = sightsIn(removal)[0]?.starts === 0 ? service.replicas : 0
        for (const [name, isWorse] of Object.entries({ ...states, ...histories })) {
          if (!isWorse({ skep, rival, lacked: rivalHad - skepHad, owed, service, turn })) continue
          const text = describe(`${service.kind} ${name}`, skep, rival)
          differences.push({
            round,
            step,
            turn,
            service,
            extraStarts: skep.starts - rival.starts,
            aspect: name as Difference['aspect'],
            canPass: name in states,
            text,
          })
        }
      }
    }
  }
  return differences
}
