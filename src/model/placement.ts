import { SwarmError } from './errors.js'
import type { Node } from './objects.js'
import type { PlacementPreference } from './spec/index.js'

/** The strategies for ranking the eligible nodes of a task. */
export const strategies = ['spread', 'binpack', 'random'] as const
export type Strategy = (typeof strategies)[number]

export type RebalanceMode = 'auto' | 'off'

/** If the node with a task's data cannot run it, the task moves elsewhere (`prefer`) or waits (`require`). */
export type Stickiness = 'prefer' | 'require' | 'off'

/** Selects services by their exact name or by a label. */
export type ServiceSelector =
  { readonly name: string } | { readonly label: string; readonly value: string | undefined }

/** Services that a task must, or must not, share a node with. */
export interface AffinityTerm {
  readonly selector: ServiceSelector
  /** If true, matching nodes are only preferred. If false, all other nodes are excluded. */
  readonly preferred: boolean
  /** The term as the user wrote it, without the word `prefer`. */
  readonly text: string
}

/** Placement of a service's tasks, from its `skep.*` labels. */
export interface PlacementLabels {
  readonly strategy?: Strategy
  readonly rebalance?: RebalanceMode
  readonly sticky?: Stickiness
  /** `one`: all tasks that mount a local volume run on one node. `per-node`: replicas spread, as in Docker. */
  readonly volumeCopies?: 'one' | 'per-node'
  readonly affinity: readonly AffinityTerm[]
  readonly antiAffinity: readonly AffinityTerm[]
}

type Labels = Readonly<Record<string, string>>
type Reader = (value: string) => Partial<PlacementLabels> | undefined

const expectedTerms = 'comma-separated service names or labels of services (web, tier=cache, prefer batch)'

/** The parser of each label. `expected` describes the valid values in error messages. */
const readers: Readonly<Record<string, { readonly expected: string; readonly read: Reader }>> = {
  'skep.affinity': { expected: expectedTerms, read: (value) => wrap('affinity', readTerms(value)) },
  'skep.anti-affinity': { expected: expectedTerms, read: (value) => wrap('antiAffinity', readTerms(value)) },
  'skep.placement.strategy': {
    expected: strategies.join(', '),
    read(value) {
      const strategy = strategies.find((known) => known === value)
      return strategy && { strategy }
    },
  },
  'skep.rebalance': {
    expected: 'auto or off',
    read: (value) => (value === 'auto' || value === 'off' ? { rebalance: value } : undefined),
  },
  'skep.sticky': {
    expected: 'prefer, require or off',
    read: (value) =>
      value === 'prefer' || value === 'require' || value === 'off' ? { sticky: value } : undefined,
  },
  'skep.volume-copies': {
    expected: 'one or per-node',
    read: (value) => (value === 'one' || value === 'per-node' ? { volumeCopies: value } : undefined),
  },
}

/** The service labels that control where tasks run. */
export const placementLabelNames: readonly string[] = Object.keys(readers)

/** The swarm labels that set the placement defaults for all services. */
export const swarmLabelNames: readonly string[] = ['skep.placement.strategy', 'skep.rebalance', 'skep.sticky']

const nothing: PlacementLabels = { affinity: [], antiAffinity: [] }

/** Parses the placement labels of a service or the swarm. @throws {SwarmError} InvalidArgument for a bad value. */
export function parsePlacementLabels(labels: Labels): PlacementLabels {
  let placement = nothing
  for (const [name, reader] of Object.entries(readers)) {
    const value = labels[name]
    if (value === undefined) continue
    const read = reader.read(value)
    if (read === undefined) {
      throw new SwarmError('InvalidArgument', `invalid label ${name}=${value}: want ${reader.expected}`)
    }
    placement = { ...placement, ...read }
  }
  return placement
}

const read = new WeakMap<Labels, PlacementLabels>()

/** Parses stored placement labels, with a cache. Ignores invalid values instead of throwing. */
export function placementOf(labels: Labels | undefined): PlacementLabels {
  if (labels === undefined) return nothing
  let placement = read.get(labels)
  if (placement === undefined) {
    placement = nothing
    for (const [name, reader] of Object.entries(readers)) {
      const value = labels[name]
      if (value !== undefined) placement = { ...placement, ...reader.read(value) }
    }
    read.set(labels, placement)
  }
  return placement
}

/** Whether the selector matches a service with this name and these labels. */
export function selects(selector: ServiceSelector, name: string, labels: Labels | undefined): boolean {
  if ('name' in selector) return selector.name === name
  const value = labels?.[selector.label]
  return value !== undefined && (selector.value === undefined || selector.value === value)
}

function wrap(
  field: 'affinity' | 'antiAffinity',
  terms: readonly AffinityTerm[] | undefined,
): Partial<PlacementLabels> | undefined {
  return terms && { [field]: terms }
}

const namePattern = /^[a-zA-Z0-9](?:[-_]*[A-Za-z0-9]+)*$/
const labelPattern = /^[^\s=,]+$/

/** Parses affinity terms such as `web, tier=cache, prefer tier=*`. Returns undefined if they are invalid. */
function readTerms(value: string): readonly AffinityTerm[] | undefined {
  const terms: AffinityTerm[] = []
  for (const part of value.split(',')) {
    const [, prefer, text = ''] = /^\s*(prefer\s+)?(\S+)\s*$/.exec(part) ?? []
    const selector = readSelector(text)
    if (selector === undefined) return undefined
    terms.push({ selector, preferred: prefer !== undefined, text })
  }
  return terms
}

function readSelector(text: string): ServiceSelector | undefined {
  const at = text.indexOf('=')
  if (at < 0) return namePattern.test(text) ? { name: text } : undefined
  const label = text.slice(0, at)
  const value = text.slice(at + 1)
  if (!labelPattern.test(label) || value === '') return undefined
  return { label, value: value === '*' ? undefined : value }
}

/**
 * Returns the labels in the spread preferences, such as `node.labels.dc`, in order of precedence. Like Docker, it
 * ignores anything other than node and engine labels.
 */
export function spreadDescriptors(
  preferences: readonly PlacementPreference[] | undefined,
): readonly string[] {
  return (preferences ?? [])
    .map(({ Spread }) => Spread?.SpreadDescriptor ?? '')
    .filter((descriptor) => /^(node|engine)\.labels\../i.test(descriptor))
}

/** Returns the node's value for the label in a spread preference, such as `node.labels.dc`, or '' if it is not set. */
export function spreadValue(descriptor: string, node: Node): string {
  const [owner = '', , ...name] = descriptor.split('.')
  const labels = owner.toLowerCase() === 'node' ? node.spec.Labels : node.description?.Engine?.Labels
  return labels?.[name.join('.')] ?? ''
}
