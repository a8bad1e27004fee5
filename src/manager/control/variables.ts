// Refuses a deployment that would lose or replace a value by accident. `variable-changes.ts` has the rule.
import { groupBy } from '../../env/group-by.js'
import { ownValue } from '../../env/own.js'
import { originsFeature, requireFeature } from '../../model/cluster/cluster-version.js'
import { badRequest, wrongState, type SwarmError } from '../../model/errors.js'
import { errorWithRemedies, option } from '../../model/problems/remedies.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { passStoredAdvice, type ServiceVariables } from '../../model/stacks/variables.js'
import { splitPair } from '../../model/text/key-value.js'
import type { View } from '../../store/store.js'
import { listTexts } from '../policy/spec-texts.js'
import { listExpandedVariables, listKnownValues } from '../policy/stored-values.js'
import type { StackSpec } from './interface.js'
import {
  findUnaskedChanges,
  type ChangeKind,
  type SpecValues,
  type StoredValues,
  type VariableChange,
} from './variable-changes.js'
import { readBaselines, toOrigins } from './variable-records.js'

const maxShownNames = 20
/** Limits the record of one service, as JSON, because each entry of the history has a copy. */
const longestRecord = 512 * 1024

/** @throws {SwarmError} FailedPrecondition if a variable of a service would change, and nobody has asked for that. */
export function checkStackVariables(view: View, stack: string, spec: StackSpec): void {
  const stored = readStoredValues(view, stack)
  if (spec.variables !== undefined) checkReport(view, stack, spec.variables, stored)
  const reports = new Map(listReports(spec).map((report) => [report.serviceName, report]))
  const listBaselines = readBaselines(view, stack)
  const common = {
    stored,
    isComplete: spec.variables?.isComplete === true,
    isCopy: view.stackCopies.get(stack) !== undefined,
  }

  const changes: VariableChange[] = []
  for (const next of spec.services) {
    const { Name = '' } = next
    const [service] = view.services.by('name', Name.toLowerCase())
    // The deployment is refused for this name later, and no text may tell anything about that service.
    if (service !== undefined && getStackName(service) !== stack) continue
    const running = service?.spec ?? {}
    const now = toOrigins(reports.get(Name))
    const facts = { ...common, now, running: readValues(view, running), next: readValues(view, next) }
    const baselines = listBaselines(Name)
    for (const before of baselines.length === 0 ? [undefined] : baselines)
      changes.push(...findUnaskedChanges({ ...facts, before }))
    if (!common.isComplete)
      changes.push(...listEmptied(next, running).map((name) => ({ kind: 'lost', name }) as const))
  }

  const allowed = new Set(spec.changeVariable)
  const unasked = changes.filter(({ name }) => !allowed.has(name))
  if (unasked.length > 0) throw describeChanges(stack, unasked)
}

/**
 * Docker's clients send a name without a value if the user passes on a variable that is unset.
 * @throws {SwarmError} FailedPrecondition if the service has a value for such a name.
 */
export function checkServiceVariables(spec: ServiceSpec, before: ServiceSpec): void {
  const lost = listEmptied(spec, before)
  const [first] = lost
  if (first === undefined) return
  const fact = `${nameVariables(lost)}, which ${lost.length === 1 ? 'is' : 'are'}`
  throw wrongState(
    `service ${spec.Name} had ${fact} now unset: set each in your shell. To go on without one, set it to an empty text (${first}=), or remove it from the file`,
  )
}

function listEmptied(spec: ServiceSpec, before: ServiceSpec): readonly string[] {
  const entries = listEntries(spec)
  if (entries.every((entry) => entry.includes('='))) return []
  const earlier = new Map(listEntries(before).map(splitPair))
  const last = new Map(entries.map((entry) => [splitPair(entry)[0], entry]))
  return [...last.values()].filter((entry) => earlier.get(entry))
}

const listEntries = ({ TaskTemplate }: ServiceSpec) => TaskTemplate?.ContainerSpec?.Env ?? []

/** Only the finished spec has the ID of a file, so the contents of secrets and configs do not count. */
function readValues(view: View, spec: ServiceSpec): SpecValues {
  // A deployment escapes `{{` in the environment, where the swarm would take it for a template.
  const unescape = (text: string) => text.replaceAll('{{"{{"}}', '{{')
  const assignments = listEntries(spec).filter((entry) => entry.includes('='))
  const texts = [...listTexts(view, spec).values()].map(({ place, text }) => [place, unescape(text)] as const)
  return {
    environment: new Map(assignments.map((entry) => splitPair(unescape(entry)))),
    texts: new Map(texts),
  }
}

function readStoredValues(view: View, stack: string): ReadonlyMap<string, StoredValues> {
  const known = listKnownValues(view, stack)
  return new Map(
    listExpandedVariables(view, stack).map(({ name, value, updatedAtMs }) => [
      name,
      { value, updatedAtMs, knownValues: known.get(name) ?? [value] },
    ]),
  )
}

/** A client without a report may still name its unset variables. */
function listReports({ variables, unsetVariables = [] }: StackSpec): readonly ServiceVariables[] {
  if (variables !== undefined) return variables.services
  return unsetVariables.map(({ serviceName, names }) => ({
    serviceName,
    groups: [{ origin: 'none', names }],
    absentEnvFiles: [],
  }))
}

function checkReport(
  view: View,
  stack: string,
  { services, storedValues }: NonNullable<StackSpec['variables']>,
  stored: ReadonlyMap<string, StoredValues>,
): void {
  requireFeature(view, originsFeature)
  const large = services.find((service) => JSON.stringify(service).length > longestRecord)
  if (large !== undefined)
    throw badRequest(
      `the names of the variables of ${large.serviceName} exceed ${longestRecord} characters: use fewer`,
    )

  // A build takes minutes, and a colleague may rotate a password meanwhile.
  const outdated = [...stored]
    .filter(([name, { value }]) => (ownValue(storedValues, name) ?? value) !== value)
    .map(([name]) => name)
  if (outdated.length > 0)
    throw wrongState(
      `somebody has changed ${nameVariables(outdated)} of ${stack} since this deployment began: deploy again`,
    )
}

function nameVariables(names: readonly string[]): string {
  const shown = names.slice(0, maxShownNames).join(', ') + (names.length > maxShownNames ? ' and more' : '')
  return `${names.length === 1 ? 'the variable' : 'the variables'} ${shown}`
}

const explanations: Readonly<Record<ChangeKind, (stack: string, variables: string) => string>> = {
  lost: (stack, variables) =>
    `${stack} would lose ${variables}, which had a value: set each as before, or store it with 'skep env set'`,
  unset: (stack, variables) =>
    `${stack} would lose ${variables}, which had a value from the shell: set each in your shell again. Only if a value is the same for every deployment, store it with 'skep env set'`,
  unpassed: (stack, variables) =>
    `${stack} would lose ${variables}, because the stored variables replace no env file other than .env: restore that file, or ${passStoredAdvice}`,
  foreign: (stack, variables) =>
    `${stack} would change ${variables} from an env file that is not in Git, and that may be meant for this checkout only: get the file that ${stack} was deployed with`,
  unstored: (stack, variables) =>
    `${stack} stores its variables, so it does not read ${variables} from .env: store each with 'skep env set', or the whole file with 'skep env import .env' if it has the right values for ${stack}`,
  replaced: (stack, variables) =>
    `${stack} stores ${variables}, and this deployment has another value: remove it from your shell, env file or model, or store it with 'skep env set'`,
  added: (stack, variables) =>
    `${stack} stores its variables, and would get ${variables} from an env file that its last deployment did not read: move that file away`,
  overridden: (stack, variables) =>
    `${stack} runs with a local value for ${variables}, and would get the older stored one: store the right one with 'skep env set'`,
}

function describeChanges(stack: string, changes: readonly VariableChange[]): SwarmError {
  const listNames = (some: readonly VariableChange[]) => [...new Set(some.map(({ name }) => name))].sort()
  const sentences = [...groupBy(changes, ({ kind }) => kind)].map(([kind, some]) =>
    explanations[kind](stack, nameVariables(listNames(some))),
  )
  const consent = option('changeVariable', listNames(changes).slice(0, maxShownNames))
  return errorWithRemedies('FailedPrecondition')`${sentences.join('. ')}. To go on anyway, add ${consent}`
}
