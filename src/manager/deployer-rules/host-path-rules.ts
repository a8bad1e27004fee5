import { ownValue } from '../../env/own.js'
import { oneOffLabel } from '../../model/services/one-off.js'
import { parseProjectPaths, projectPathsLabel } from '../../model/volumes/service-data.js'
import type { Mount, ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { askAdministrator, listGranted, howToGrant, refuse, type Rule, type StackScope } from './rule.js'

// The rules for bind mounts in the specs of a deployer (a user who is limited to its stacks). A deployer may mount a
// host path only read-only, and only with a grant for that service and that path.

/**
 * Returns the service name that mount grants refer to. A one-off task (`skep run`) uses the grants of its origin
 * service.
 */
const serviceName = ({ service }: StackScope) => service?.Labels?.[oneOffLabel] ?? service?.Name ?? ''

const listBinds = (spec: ServiceSpec | undefined, path: string) =>
  (spec?.TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(
    ({ Type, Source }) => Type === 'bind' && Source === path,
  )

/** Returns the spec that the service has before this write, or had when it was removed. */
function findDeployedSpec(scope: StackScope): ServiceSpec | undefined {
  const { committed: view = scope.view } = scope
  const name = serviceName(scope).toLowerCase()
  const service = view.services.by('name', name)[0] ?? view.removedServices.get(name)
  return service && getStackName(service) === scope.stack ? service.spec : undefined
}

const useVolume = 'Use a named volume, or a read-only file of the project'

/**
 * Allows a read-only bind mount that has a grant. The refusal suggests a grant only if the service already has this
 * mount.
 */
export const grantedPath: Rule<Mount> = ({ Source = '', ReadOnly = false }, scope) => {
  const name = serviceName(scope)
  const path = Source.replace(/(?<=.)\/$/, '')
  const reason = `it mounts ${Source} of the host`
  if (!ReadOnly) return refuse(`${reason} for writing`, useVolume)
  if (listGranted(scope, 'mount').includes(`${name}:${path}:ro`)) return undefined
  const remedy = howToGrant(scope, 'mount', `${name}:${path}:ro`)
  const isKept = listBinds(findDeployedSpec(scope), Source).length > 0
  return refuse(reason, isKept && remedy.grant !== undefined ? remedy : useVolume)
}

/**
 * The rule for `projectPathsLabel`. That label maps a Compose project's relative paths to host paths, so it decides
 * what an administrator's next deployment mounts. A deployer may keep the entries that are still mounted, but may not
 * add or change any.
 */
export const keptProjectPaths: Rule<string> = (text, scope) => {
  const paths = parseProjectPaths(text)
  if (paths === undefined) return refuse('it is malformed', askAdministrator)
  const before = scope.isStored
    ? paths
    : parseProjectPaths(findDeployedSpec(scope)?.Labels?.[projectPathsLabel])
  const added = Object.entries(paths).find(
    ([name, path]) => ownValue(before, name) !== path || listBinds(scope.service, path).length === 0,
  )
  if (added === undefined) return undefined
  const [name, path] = added
  const [mount] = listBinds(scope.service, path)
  // If the mount itself is refused, report only that. The user wrote the mount, whereas the label was generated from
  // it.
  if (mount !== undefined && grantedPath(mount, scope) !== undefined) return undefined
  return refuse(
    `${name} is not a directory that an administrator has mounted in this service`,
    'Use a named volume, or have an administrator deploy the project once',
  )
}
