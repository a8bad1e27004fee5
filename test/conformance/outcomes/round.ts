// Generates a round: scenes that share their hosts, and the events on those hosts.
import assert from 'node:assert/strict'
import type { EngineKind } from '../../lib/engines/engine-command.js'
import { actions, type ActionName, type Command } from './actions.js'
import { Dice } from '../../lib/fakes/dice.js'
import { outages, routines, type EventName } from './events.js'
import { ends, generateProject, type Project, type Rival, type Service } from './project.js'

/** One scene's part in a step. */
export interface Turn {
  readonly scene: string
  readonly what: ActionName | EventName
  readonly commands: readonly Command[]
  /** As the user wants them after the step. */
  readonly services: readonly Service[]
}

/** Either an event happens, or the user of each scene acts. */
export interface Step {
  readonly event: EventName | undefined
  readonly turns: readonly Turn[]
}

export interface Round {
  readonly rival: Rival
  readonly seed: number
  readonly engine: EngineKind
  readonly engineArgs: readonly string[]
  /** The memory that all containers of a small host share. */
  readonly memoryMiB: number | undefined
  readonly steps: readonly Step[]
}

const usualActions: readonly ActionName[] = [
  ...(Object.keys(actions) as ActionName[]),
  'release the application',
  'release the application',
  'listen on another port',
]

export function generateRound(rival: Rival, seed: number, scenes: number): Round {
  const dice = new Dice(seed)
  // Hosts and events take turns, so that a few consecutive seeds have them all.
  const inTurn = <T>(choices: readonly T[], offset = 0) =>
    choices[(seed + offset) % choices.length] ?? assert.fail()
  const isSmall = rival === 'compose' && inTurn([false, true])
  const projects = Array.from({ length: scenes }, (_, at) => generateProject(dice, rival, at + 1, at === 0))
  const memoryMiB = isSmall ? fillMemory(projects[0]?.services ?? []) : undefined

  let release = 0
  const act = (choices: readonly ActionName[]): Step => {
    release++
    return {
      event: undefined,
      turns: projects.map((project) => generateTurn(dice, project, choices, release)),
    }
  }
  const happen = (event: EventName): Step => ({
    event,
    turns: projects.map(({ name, services }) => ({
      scene: name,
      what: event,
      commands: [],
      services: structuredClone(services),
    })),
  })
  // The offset lets each outage meet each routine.
  const later =
    rival === 'swarm' ? inTurn(outages, Math.floor(seed / routines.length)) : [inTurn(routines, 2)]
  const steps = [
    act(['deploy']),
    act(usualActions),
    happen(inTurn(routines)),
    act(usualActions),
    ...later.map(happen),
    act(later.includes('the node is removed') ? ['remove and deploy'] : usualActions),
  ]
  // Skep promises the swarm mode of a current Docker, which refuses `--live-restore`.
  const engine = rival === 'compose' && inTurn([true, false, false]) ? 'docker-20' : 'docker'
  const engineArgs =
    rival === 'compose' ? inTurn([['--live-restore'], [], ['--userland-proxy=false'], []]) : []
  return { rival, seed, engine, engineArgs, memoryMiB, steps }
}

/** Lets the services use most of a host. @returns its memory in MiB, which is too little for another replica. */
function fillMemory(services: readonly Service[]): number {
  let totalMiB = 200
  for (const { kind, environment, replicas } of services.filter((service) => !ends(service))) {
    const usedMiB = kind === 'database' ? 350 : 250
    environment['MEMORY'] = `${usedMiB}M`
    totalMiB += replicas * usedMiB
  }
  return totalMiB
}

function generateTurn(dice: Dice, project: Project, choices: readonly ActionName[], release: number): Turn {
  for (;;) {
    const what = dice.pick(choices)
    const commands = actions[what]({ dice, project, service: dice.pick(project.services), release })
    if (commands !== false)
      return { scene: project.name, what, commands, services: structuredClone(project.services) }
  }
}
