import { tryOr } from '../../env/expected-errors.js'
import { ownValue } from '../../env/own.js'
import { parseServiceName } from '../../model/volumes/local-volumes.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { AuditAttempt } from '../../store/audit.js'
import type { View } from '../../store/store.js'
import type { Control, WriteArgs } from '../control/interface.js'
import { findConfig, findNetwork, findNode, findSecret, findService, findVolume } from '../control/lookup.js'
import { auditedActionFeature, clusterVersion } from '../../model/cluster/cluster-version.js'
import { SwarmError } from '../../model/errors.js'
import type { AuditRecord } from '../../model/objects.js'
import { replaceIds } from '../policy/object-names.js'
import { describeNodeUpdate, listServiceChanges, listSwarmChanges } from './describe-update.js'

type Labelled = Parameters<typeof getStackName>[0]['spec'] & { readonly Name?: string }

/** The arguments of a write that may appear in the audit log. */
interface Names {
  readonly id?: string
  readonly ref?: string
  readonly name?: string
  readonly names?: readonly string[]
  readonly stack?: string | object
  readonly spec?: Labelled
  readonly options?: Labelled
  readonly rollback?: string
  readonly rollbackTo?: number
  readonly revision?: number
  readonly to?: string
  readonly force?: boolean
  readonly check?: boolean
  readonly add?: readonly string[]
  readonly remove?: readonly string[]
  readonly set?: Readonly<Record<string, string>>
  readonly role?: string
  readonly digest?: string
  readonly step?: string
  readonly takesOver?: boolean
  readonly replica?: string
  readonly action?: string
  readonly withVolumes?: boolean
  readonly movesData?: boolean
  readonly original?: string
}

const finders: Readonly<Record<string, (view: View, ref: string) => Labelled>> = {
  service: (view, ref) => findService(view, ref).spec,
  job: (view, ref) => findService(view, ref).spec,
  network: (view, ref) => findNetwork(view, ref).spec,
  secret: (view, ref) => findSecret(view, ref).spec,
  config: (view, ref) => findConfig(view, ref).spec,
  volume: (view, ref) => findVolume(view, ref).spec,
  node: (view, ref) => ({ Name: findNode(view, ref).description?.Hostname ?? ref }),
}

/**
 * Describes a write for the audit log, such as `update service shop_web`. It names the object, but never its content.
 * @param view the state before the write.
 */
export function describeWrite(view: View, write: keyof Control, args: unknown): AuditAttempt {
  const given = args as Names
  const { id, name } = given
  if (write === 'setBackupTarget' && given.takesOver === true) return { action: 'take over backups' }
  if (write === 'noteBackup') return { action: 'save the state of the swarm' }
  if (write === 'startDrill' && !name) return { action: 'start drill of everything', concernsAllStacks: true }
  if (write === 'startBackup' && !name)
    return {
      action: `${given.check ? 'check the backups' : 'start backup'} of everything`,
      concernsAllStacks: true,
    }

  if (write === 'restoreSet') {
    const { parts } = args as WriteArgs<'restoreSet'>
    const stacks = new Set(parts.map((part) => findOwningStack(view, write, part, undefined)))
    const [stack] = stacks.size === 1 ? stacks : []
    return { action: `restore set ${parts.flatMap(({ names }) => names).join(' ')}`, ...(stack && { stack }) }
  }
  if (write === 'restoreLostData') {
    const { lostNodeId } = args as WriteArgs<'restoreLostData'>
    const removal =
      lostNodeId === undefined ? '' : `, and remove node ${tryFind(view, 'node', lostNodeId)?.Name}`
    return { action: `restore lost data${removal}`, concernsAllStacks: true }
  }
  if (write === 'updateSwarm')
    return { action: withChanges('update swarm', listSwarmChanges(view, args as WriteArgs<'updateSwarm'>)) }
  if (write === 'updateNode') {
    const { id, spec } = args as WriteArgs<'updateNode'>
    const action = tryOr(undefined, () => describeNodeUpdate(findNode(view, id), spec), SwarmError)
    if (action !== undefined) return { action }
  }
  if (write === 'acknowledgeProblem') {
    const { services } = args as WriteArgs<'acknowledgeProblem'>
    return {
      action: services.length === 0 ? 'acknowledge problem' : `acknowledge problem of ${services.join(', ')}`,
    }
  }

  // For example, `updateService` becomes the verb `update` and the noun `service`.
  const [verb, ...nouns] = write.split(/(?=[A-Z])/).map((word) => word.toLowerCase())
  const stored = id === undefined ? undefined : tryFind(view, nouns.join(), id)
  const object = stored ?? given.spec ?? given.options

  const isRollback = given.rollback === 'previous' || given.rollbackTo !== undefined
  const words = [isRollback ? 'rollback' : (given.action ?? verb), ...nouns]
  words.push(object?.Name ?? name ?? getStackArgument(given) ?? id ?? given.ref)
  words.push(...listDetails(given))
  const isUpdate = write === 'updateService' && !isRollback
  const changes = isUpdate && stored && given.spec ? listServiceChanges(stored, given.spec) : []
  const action = withChanges(replaceIds(view, words.filter(Boolean).join(' ')), changes)

  const stack = findOwningStack(view, write, given, object)
  return stack === undefined ? { action } : { action, stack }
}

const withChanges = (action: string, changes: readonly string[]) =>
  changes.length === 0 ? action : `${action}: ${changes.join(', ')}`

/** Identifies a stop, start or restart for the lists of changes, because it leaves no revision or deployment. */
export function describeOperation(
  view: View,
  write: keyof Control,
  args: unknown,
): Pick<AuditRecord, 'operation'> {
  if (write !== 'operateStack' && write !== 'operateService') return {}
  if (clusterVersion(view) < auditedActionFeature.since) return {}
  const { id, action } = args as WriteArgs<'operateService'>
  return {
    operation:
      write === 'operateStack' ? { action } : { action, serviceName: findService(view, id).spec.Name },
  }
}

function listDetails(given: Names): readonly string[] {
  const details = [...(given.names ?? [])]
  if (given.rollbackTo) details.push(`to deployment ${given.rollbackTo}`)
  if (given.revision) details.push(`to revision ${given.revision}`)
  if (given.to) details.push(`to ${given.to}`)
  if (given.force) details.push('by force')
  if (given.withVolumes) details.push('with its volumes')
  if (given.movesData) details.push('with its data')
  if (given.original) details.push(`from ${given.original}`)
  if (given.role) details.push(`as ${given.role}`)
  if (given.digest) details.push(given.digest)
  if (given.step) details.push(`(${given.step})`)
  for (const grant of given.add ?? []) details.push(`+${grant}`)
  for (const name of Object.keys(given.set ?? {})) details.push(`+${name}`)
  for (const grant of given.remove ?? []) details.push(`-${grant}`)
  return details
}

/**
 * Returns the argument `stack` if it is a stack's name. In `deployStack`, that argument is the stack's content instead.
 */
function getStackArgument({ stack }: Names): string | undefined {
  return typeof stack === 'string' ? stack : undefined
}

/**
 * Returns the stack whose users may read the audit record.
 * @param object the spec of the object that the write names.
 */
function findOwningStack(
  view: View,
  write: keyof Control,
  given: Names,
  object: Labelled | undefined,
): string | undefined {
  const { name, replica } = given
  // The original's users would lose sight of a copy's own records when it is removed.
  if (write === 'removeStack') return view.stackCopies.get(name)?.original ?? name
  if (write.endsWith('Stack')) return name
  if (write === 'createStackCopy') return given.original
  const namesStackOrService = write === 'startBackup' || write === 'startDrill'
  if (namesStackOrService && view.services.countBy('stack', name ?? '') > 0) return name
  const stack = getStackArgument(given)
  if (stack !== undefined) return stack

  const serviceName = namesStackOrService ? name : replica && parseServiceName(replica)
  const spec = serviceName ? tryFind(view, 'service', serviceName) : object
  return spec && getStackName({ spec })
}

function tryFind(view: View, kind: string, ref: string): Labelled | undefined {
  // The write itself reports an object that is missing or ambiguous.
  return tryOr(undefined, () => ownValue(finders, kind)?.(view, ref))
}
