// Parses the fault injection script of `skep sim --chaos`, which crashes, disconnects and brings back simulated nodes.
import Type, { type Static } from 'typebox'
import Value from 'typebox/value'
import { parseJsonInput } from '../../model/text/json.js'

const chaosFields = {
  /**
   * `crash` stops the machine and its containers. `disconnect` cuts only its network. `return` brings it back, without
   * its containers if it had crashed.
   */
  action: Type.Union([Type.Literal('crash'), Type.Literal('disconnect'), Type.Literal('return')]),
  /** How many nodes to pick at random (using the simulation's seed), or a list of node names. */
  nodes: Type.Union([Type.Integer({ minimum: 1 }), Type.Array(Type.String(), { minItems: 1 })]),
}
const ChaosSchema = Type.Object(chaosFields, { additionalProperties: false })
const ChaosStepSchema = Type.Object(
  /** `atMs` counts from the moment when all nodes have joined. */
  { atMs: Type.Integer({ minimum: 0 }), ...chaosFields },
  { additionalProperties: false },
)
const fieldsText = '"action": "crash" | "disconnect" | "return", "nodes": N | ["sim-1", …]'

/** An action, such as a crash, and the simulated nodes that it affects. */
export type Chaos = Readonly<Static<typeof ChaosSchema>>
/** A chaos action with the time at which it runs. */
export type ChaosStep = Readonly<Static<typeof ChaosStepSchema>>

/** The state that chaos actions have left a node in. */
export type NodePresence = 'up' | 'crashed' | 'disconnected'

/**
 * Parses a chaos file, which is a JSON list of steps.
 * @param names the names of all nodes.
 * @returns the steps, sorted by time.
 * @throws {Error} with the first invalid step and the reason.
 */
export function parseChaos(text: string, names: readonly string[]): readonly ChaosStep[] {
  const json = parseJsonInput(text)
  if (!Array.isArray(json)) throw new Error('it must be a JSON list of steps')
  const steps: ChaosStep[] = []
  for (const [index, step] of (json as unknown[]).entries()) {
    if (!Value.Check(ChaosStepSchema, step))
      throw new Error(`step ${index + 1} is not {"atMs": N, ${fieldsText}}`)
    checkNodesExist(step, names)
    steps.push(step)
  }
  return steps.toSorted((a, b) => a.atMs - b.atMs)
}

/**
 * Parses a chaos action that was read from stdin (`--chaos -`), to be run immediately.
 * @throws {Error} if the line is invalid or names unknown nodes.
 */
export function parseChaosLine(text: string, names: readonly string[]): Chaos {
  const json = parseJsonInput(text)
  if (!Value.Check(ChaosSchema, json)) throw new Error(`not {${fieldsText}}`)
  checkNodesExist(json, names)
  return json
}

function checkNodesExist({ nodes }: Chaos, names: readonly string[]): void {
  if (typeof nodes === 'number') {
    if (nodes > names.length) throw new Error(`there are no ${nodes} nodes`)
    return
  }
  const unknown = nodes.find((name) => !names.includes(name))
  if (unknown !== undefined) throw new Error(`there is no node ${unknown}`)
}

/**
 * Chooses the nodes that an action affects. Only nodes that are up qualify, or for `return` only nodes that are not. If
 * the action gives a number, `randomInt` picks up to that many.
 */
export function chooseNodes(
  { action, nodes }: Chaos,
  presence: ReadonlyMap<string, NodePresence>,
  randomInt: (bound: number) => number,
): readonly string[] {
  const qualifies = (name: string) => {
    const isUp = presence.get(name) === 'up'
    return action === 'return' ? !isUp : isUp
  }
  if (typeof nodes !== 'number') return nodes.filter(qualifies)

  const pool = [...presence.keys()].filter(qualifies)
  const chosen: string[] = []
  while (chosen.length < nodes && pool.length > 0) {
    const index = randomInt(pool.length)
    chosen.push(...pool.splice(index, 1))
  }
  return chosen
}
