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
  const steps = json.map((step: unknown, at) => {
    if (Value.Check(ChaosStepSchema, step)) return withKnownNodes(step, names)
    throw new Error(`step ${at + 1} is not {"atMs": N, ${fieldsText}}`)
  })
  return steps.toSorted((a, b) => a.atMs - b.atMs)
}

/**
 * Parses a chaos action that was read from stdin (`--chaos -`), to be run immediately.
 * @throws {Error} if the line is invalid or names unknown nodes.
 */
export function parseChaosLine(text: string, names: readonly string[]): Chaos {
  const json = parseJsonInput(text)
  if (Value.Check(ChaosSchema, json)) return withKnownNodes(json, names)
  throw new Error(`not {${fieldsText}}`)
}

function withKnownNodes<T extends Chaos>(chaos: T, names: readonly string[]): T {
  const { nodes } = chaos
  if (typeof nodes === 'number' && nodes > names.length) throw new Error(`there are no ${nodes} nodes`)
  const unknown = typeof nodes === 'number' ? undefined : nodes.find((name) => !names.includes(name))
  if (unknown !== undefined) throw new Error(`there is no node ${unknown}`)
  return chaos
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
  const fits = (name: string) => (presence.get(name) === 'up') === (action !== 'return')
  if (typeof nodes !== 'number') return nodes.filter(fits)
  const pool = [...presence.keys()].filter(fits)
  const chosen: string[] = []
  while (chosen.length < nodes && pool.length > 0) chosen.push(...pool.splice(randomInt(pool.length), 1))
  return chosen
}
