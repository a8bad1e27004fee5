// Lets `docker stack deploy` deploy an edited secret or config. Docker's CLI updates the object, and then looks its ID
// up by name. So a new object under that name changes the services' specs, and the old specs keep the old data.
import { newId } from '../../env/id.js'
import { SwarmError, wrongState } from '../../model/errors.js'
import type { Secret, Service } from '../../model/objects.js'
import type { SecretSpec, WithName } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { Tx } from '../../store/store.js'
import { findObstacleToDeployer } from '../deployer-rules/stored-intent.js'
import { admitService, type ControlContext } from './context.js'

type Kind = 'secret' | 'config'

/** Whether two secrets or configs give a container the same file. */
export function hasSameContent(a: SecretSpec, b: SecretSpec): boolean {
  return hasSameData(a, b) && (a.Templating?.Name ?? '') === (b.Templating?.Name ?? '')
}

export function hasSameData(a: SecretSpec, b: SecretSpec): boolean {
  return Buffer.from(a.Data ?? '', 'base64').equals(Buffer.from(b.Data ?? '', 'base64'))
}

/**
 * Retires a stack's secret or config, and gives its name to an object with the content of `spec`.
 * @throws {SwarmError} FailedPrecondition if it is retired already; PermissionDenied if a deployer may not replace it;
 * InvalidArgument if a site cannot use the new content.
 */
export function replaceFile(
  { env, parts }: ControlContext,
  tx: Tx,
  kind: Kind,
  current: Secret,
  spec: WithName<SecretSpec>,
): void {
  const table = `${kind}s` as const
  const name = spec.Name
  if (current.isRetired)
    throw wrongState(`${kind} ${current.id} has been replaced by newer data: update ${name} instead`)

  const retired = tx[table].by('state', 'retired').filter((file) => file.spec.Name === name)
  const sites = kind === 'secret' ? parts.flatMap((part) => part.secretUsers?.(tx, name) ?? []) : []
  if (tx.byDeployer) checkDeployerMayReplace(tx, kind, current, retired, sites)

  tx.update(table, current.id, { isRetired: true })
  // A user who undoes an edit after a rollback gets the object that the services have, so nothing restarts.
  const earlier = retired.find(
    (file) => getStackName(file) === getStackName(current) && hasSameContent(file.spec, spec),
  )
  if (earlier === undefined) tx.create(table, { id: newId(env), spec })
  else tx.update(table, earlier.id, { spec, isRetired: undefined })

  // Sites refer to a secret by its name, so they get the new content at once.
  for (const site of sites) admitService(parts, tx, site.id, site.spec)
}

/**
 * A deployer must not choose the data of a service that it cannot change, and that service's next deployment would look
 * the name up. A site would get a certificate without the checks for a deployer's spec.
 */
function checkDeployerMayReplace(
  tx: Tx,
  kind: Kind,
  current: Secret,
  retired: readonly Secret[],
  sites: readonly Service[],
): void {
  const users = [current, ...retired].flatMap(({ id }) => tx.services.by(kind, id))
  const isProtected = (service: Service) =>
    getStackName(service) !== getStackName(current) || findObstacleToDeployer(tx, service.spec) !== undefined
  if (sites.length === 0 && !users.some(isProtected)) return
  const user = sites.length > 0 ? 'a site' : 'a service that you cannot change'
  throw new SwarmError(
    'PermissionDenied',
    `only an administrator can change the data of ${kind} ${current.spec.Name}, because ${user} uses it: give the new data another name`,
  )
}
