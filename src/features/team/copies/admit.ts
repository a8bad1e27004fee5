// Enforces the rules of stack copies in the leader's transaction, so that they hold for every client.
import { SwarmError, wrongState } from '../../../model/errors.js'
import { joinedNetworks } from '../../../model/networks/joined-networks.js'
import type { Service, StackCopy } from '../../../model/objects.js'
import { listSharedNamespaces } from '../../../model/services/sidecars.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { buildReplicaIdentity, listTaskMounts } from '../../../model/volumes/local-volumes.js'
import type { Tx, View } from '../../../store/store.js'
import { isScheduleLabel, listBreaches, type Breach, type NamedTerms } from './rules.js'

/** See `ControlPart.admitService`. */
export function admitToStackCopy(tx: Tx, service: Service, before: ServiceSpec | undefined): void {
  if (tx.stackCopies.size === 0) return
  const copy = tx.stackCopies.get(getStackName(service))
  const former = before && tx.stackCopies.get(getStackName({ spec: before }))
  if (before !== undefined && former?.id !== copy?.id)
    throw wrongState(
      `stack ${(former ?? copy)?.id} is a copy, so no service can leave or enter it: create a new service instead`,
    )
  mustStayOutside(tx, service)
  mustNotMountCopy(tx, service)
  if (copy === undefined) return
  mustBeReady(tx, copy)
  const { spec } = copy.isSealed && before === undefined ? dropSchedule(tx, service) : service
  const breaches = listBreaches(tx, copy, spec)
  if (breaches.length > 0) throw createRefusal(copy, breaches)
}

/** A service in both a sealed network and another one would be a way out. */
function mustStayOutside(view: View, service: Service): void {
  const owners = listSharedNamespaces(service.spec.Labels).flatMap(({ name }) =>
    view.services.by('name', name.toLowerCase()),
  )
  const networks = joinedNetworks(service.spec).flatMap(({ Target }) => view.networks.get(Target) ?? [])
  for (const joined of [...networks, ...owners]) {
    const stack = getStackName(joined)
    if (stack !== getStackName(service) && view.stackCopies.get(stack)?.isSealed)
      throw wrongState(
        `${joined.spec.Name} belongs to a sealed copy, so only services of stack ${stack} can join it`,
      )
  }
}

/** A refresh or an expiry deletes every volume that is named after the copy. */
function mustNotMountCopy(tx: Tx, service: Service): void {
  for (const { source } of listTaskMounts(buildReplicaIdentity(service, 1))) {
    const [stack = '', ...rest] = source.split('_')
    if (rest.length === 0 || stack === getStackName(service)) continue
    const copy = tx.stackCopies.get(stack)
    if (copy === undefined || copy.state === 'removed') continue
    const owner = tx.visibility.includes(stack) ? `stack ${stack}` : 'another stack'
    throw wrongState(
      `volume ${source} is named after ${owner}, a copy that deletes its volumes: use another volume`,
    )
  }
}

function mustBeReady(view: View, { id, original, state, hasExpired }: StackCopy): void {
  if (state === 'ready') return
  const refresh = quoteCommand(argv('skep deploy -p', id, { '--from': original }))
  if (state === 'removed') {
    const fact = hasExpired ? 'has expired' : 'has kept its variables'
    throw wrongState(
      `stack ${id} was a copy of ${original}, and ${fact}. To make it again, run ${refresh}. To free its name for an ordinary stack, run ${describeRelease(view, id)}`,
    )
  }
  const remedy = state === 'failed' ? `run ${refresh}` : 'wait for that'
  const fact = {
    clearing: 'is being refreshed',
    restoring: 'is being restored',
    failed: 'lacks its data',
    removing: 'is being removed',
  }
  throw wrongState(`stack ${id} is a copy of ${original}, and ${fact[state]}: ${remedy}`)
}

/** Returns the commands that delete the record of a removed copy. */
function describeRelease(view: View, id: string): string {
  const down = quoteCommand(argv('skep down', id, { '--volumes': true }))
  const names = view.variables.by('stack', id).map(({ name }) => name)
  if (names.length === 0) return down
  return `${quoteCommand(argv('skep env rm -p', id, ...names))} and ${down}`
}

/**
 * Takes the schedule from a cron job that has just been created, so that it runs only on request. A job that is created
 * without the label would run at once.
 */
function dropSchedule(tx: Tx, service: Service): Service {
  if (service.cron === undefined) return service
  const kept = Object.entries(service.spec.Labels ?? {}).filter(([name]) => !isScheduleLabel(name))
  return tx.update('services', service.id, { spec: { ...service.spec, Labels: Object.fromEntries(kept) } })
}

export function createRefusal({ id, original }: NamedTerms, breaches: readonly Breach[]): SwarmError {
  const lines = breaches.map(({ text, isOfSeal }) => `a ${isOfSeal ? 'sealed ' : ''}copy cannot ${text}`)
  if (breaches.some(({ isOfSeal }) => isOfSeal))
    lines.push(
      `To lift the seal, run ${quoteCommand(argv('skep deploy -p', id, { '--from': original, '--unsealed': true }))}`,
    )
  return new SwarmError('FailedPrecondition', lines.join('\n'), {
    details: { field: breaches[0]?.field ?? '' },
  })
}
