import { tryOr } from '../../env/expected-errors.js'
import { ownValue } from '../../env/own.js'
import { parseServiceName } from '../../model/volumes/local-volumes.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { AuditAttempt } from '../../store/audit.js'
import type { View } from '../../store/store.js'
import type { Control } from '../control/interface.js'
import { findConfig, findNetwork, findNode, findSecret, findService, findVolume } from '../control/lookup.js'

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
  readonly check?: boolean
  readonly add?: readonly string[]
  readonly remove?: readonly string[]
  readonly role?: string
  readonly digest?: string
  readonly step?: string
  readonly takesOver?: boolean
  readonly replica?: string
  readonly action?: string
  readonly withVolumes?: boolean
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
  const { id, name, stack, replica, rollbackTo, role, step } = given
  if (write === 'setBackupTarget' && given.takesOver === true) return { action: 'take over backups' }
  if (write === 'startBackup' && !name)
    return {
      action: `${given.check ? 'check the backups' : 'start backup'} of everything`,
      concernsAllStacks: true,
    }
  const [verb, ...nouns] = write.split(/(?=[A-Z])/).map((word) => word.toLowerCase())
  const object =
    (id === undefined ? undefined : tryFind(view, nouns.join(), id)) ?? given.spec ?? given.options
  const named = typeof stack === 'string' ? stack : undefined
  const data = write === 'startBackup' ? name : replica && parseServiceName(replica)
  const owned = data ? tryFind(view, 'service', data) : object
  const namesStack =
    write.endsWith('Stack') || (write === 'startBackup' && view.services.countBy('stack', name ?? '') > 0)
  const owner = namesStack ? name : (named ?? (owned && getStackName({ spec: owned })))
  const words = [
    given.rollback === 'previous' || rollbackTo !== undefined ? 'rollback' : (given.action ?? verb),
    ...nouns,
    write === 'updateSwarm' ? undefined : (object?.Name ?? name ?? named ?? id ?? given.ref),
    ...(given.names ?? []),
    rollbackTo && `to deployment ${rollbackTo}`,
    given.withVolumes && 'with its volumes',
    role && `as ${role}`,
    given.digest,
    step && `(${step})`,
    ...(given.add ?? []).map((grant) => `+${grant}`),
    ...(given.remove ?? []).map((grant) => `-${grant}`),
  ]
  return { action: words.filter(Boolean).join(' '), ...(owner !== undefined && { stack: owner }) }
}

function tryFind(view: View, kind: string, ref: string): Labelled | undefined {
  // The write itself reports an object that is missing or ambiguous.
  return tryOr(undefined, () => ownValue(finders, kind)?.(view, ref))
}
