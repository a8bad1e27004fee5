import type { Visibility } from '../../../model/access/visibility.js'
import { badRequest, SwarmError } from '../../../model/errors.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { stackLabel } from '../../../model/stacks/stack.js'
import type { Tx } from '../../../store/store.js'
import { findObstacleToDeployer } from '../../deployer-rules/stored-intent.js'
import type { StackChange, StackSpec } from '../interface.js'

/**
 * Checks that every object has the stack's label, which is how later deployments know that it belongs to the stack.
 * @throws {SwarmError} InvalidArgument if an object lacks the label.
 */
export function checkLabelled(stack: string, { networks, configs, secrets, services }: StackSpec): void {
  const stray = [...networks, ...configs, ...secrets, ...services].find(
    ({ Labels }) => Labels?.[stackLabel] !== stack,
  )
  if (stray !== undefined) throw badRequest(`${stray.Name} needs the label ${stackLabel}=${stack}`)
}

/**
 * Builds the AlreadyExists error for a name that is in use outside the stack.
 * @param owner the stack that uses the name, if any.
 */
export function nameConflict(
  visibility: Visibility,
  kind: StackChange['kind'] | 'volume',
  name: string,
  owner: string | undefined,
): SwarmError {
  const remedy = kind === 'service' ? 'remove the other one' : 'set `external: true` to share it'
  return new SwarmError(
    'AlreadyExists',
    `${kind} ${name} already exists and belongs to ${formatOwner(visibility, owner)}: choose another name, or ${remedy}`,
    { details: { kind, name } },
  )
}

export function formatOwner(visibility: Visibility, stack: string | undefined): string {
  if (stack === undefined) return 'no stack'
  return visibility.includes(stack) ? `stack ${stack}` : 'another stack'
}

/**
 * Whether the transaction must leave a service unchanged. That is so if a deployer (a user who is limited to its
 * stacks) runs it, and the service has settings that only an administrator may set, such as a bind mount.
 */
export function isOffLimits(tx: Tx, spec: ServiceSpec): boolean {
  return tx.byDeployer && findObstacleToDeployer(tx, spec) !== undefined
}
