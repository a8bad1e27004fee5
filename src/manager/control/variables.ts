// Refuses a change from a shell that lacks a variable of the last one. Compose puts an empty text in its place, which
// removes a password, or opens a port at all addresses.
import { wrongState } from '../../model/errors.js'
import type { StackSource } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { splitPair } from '../../model/text/key-value.js'
import type { View } from '../../store/store.js'
import { findOpenDeployment, listDeployments } from '../policy/deployments.js'
import type { StackSpec } from './interface.js'

const maxShownNames = 20

/** @throws {SwarmError} FailedPrecondition if a service needs a variable that its last deployment had, and that is unset. */
export function checkStackVariables(view: View, stack: string, spec: StackSpec): void {
  const { services, sources = [], unsetVariables = [] } = spec
  const lost = new Set<string>()
  for (const record of unsetVariables.length === 0 ? [] : listRecords(view, stack)) {
    for (const { serviceName, names } of unsetVariables) {
      const known = record.byService.get(serviceName) ?? record.ofNewService
      for (const name of names) if (known.has(name)) lost.add(name)
    }
  }
  refuse(`the last deployment of ${stack}`, [...lost])

  // A client without files has already replaced its variables. Only an entry without a value shows that one was unset.
  if (sources.length > 0) return
  for (const next of services) {
    const [service] = view.services.by('name', next.Name?.toLowerCase())
    const isReported = unsetVariables.some(({ serviceName }) => serviceName === next.Name)
    if (service !== undefined && getStackName(service) === stack && !isReported)
      checkServiceVariables(next, service.spec)
  }
}

/**
 * Docker's clients send a name without a value if the user passes on a variable that is unset.
 * @throws {SwarmError} FailedPrecondition if the service has a value for such a name.
 */
export function checkServiceVariables(spec: ServiceSpec, before: ServiceSpec): void {
  const entries = listEntries(spec)
  if (entries.every((entry) => entry.includes('='))) return
  const earlier = new Map(listEntries(before).map(splitPair))
  const last = new Map(entries.map((entry) => [splitPair(entry)[0], entry]))
  const lost = [...last.values()].filter((entry) => earlier.get(entry))
  refuse(`service ${spec.Name}`, lost)
}

const listEntries = ({ TaskTemplate }: ServiceSpec) => TaskTemplate?.ContainerSpec?.Env ?? []

function refuse(owner: string, lost: readonly string[]): void {
  const [first] = lost
  if (first === undefined) return
  const names = lost.slice(0, maxShownNames).join(', ') + (lost.length > maxShownNames ? ' and more' : '')
  const fact = lost.length === 1 ? `the variable ${names}, which is` : `the variables ${names}, which are`
  throw wrongState(
    `${owner} had ${fact} now unset: set each in your shell or in .env. To go on without one, set it to an empty text (${first}=), give it a default (\${${first}:-}), or remove it from the file`,
  )
}

/** The variables that one deployment had. */
interface VariableRecord {
  readonly byService: ReadonlyMap<string, ReadonlySet<string>>
  readonly ofNewService: ReadonlySet<string>
}

/** Reads the last deployment. If that has failed, services may run the one before it, so that counts too. */
function listRecords(view: View, stack: string): readonly VariableRecord[] {
  const history = listDeployments(view, stack)
  // Another project may have taken the name of a removed stack.
  if (history.length === 0)
    return [{ ...toRecord(view.removedStacks.get(stack)?.sources), ofNewService: new Set() }]
  const { state, lastGood } = findOpenDeployment(view, stack)?.attempt ?? {}
  const isRelevant = ({ number }: { readonly number: number }, at: number) =>
    at === history.length - 1 || (state === 'failed' && number === lastGood)
  return history.filter(isRelevant).map(({ sources }) => toRecord(sources))
}

function toRecord(sources: readonly StackSource[] = []): VariableRecord {
  const byService = new Map<string, ReadonlySet<string>>()
  for (const { serviceNames, variables } of sources) {
    const names = new Set(variables)
    for (const serviceName of serviceNames) byService.set(serviceName, names)
  }
  return { byService, ofNewService: new Set(sources.flatMap(({ variables = [] }) => variables)) }
}
