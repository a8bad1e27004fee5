// Refuses an update of a service that loses a protection by accident. Only the route can tell, because it knows the
// client: Docker's CLI edits the current spec, while an SDK replaces all labels with those that its caller names.
import type { FastifyRequest } from 'fastify'
import { checkVersion } from '../../manager/control/lookup.js'
import { badLabel } from '../../model/labels/index.js'
import type { LabelName } from '../../model/labels/table.js'
import { containerNameLabel } from '../../model/networks/network-labels.js'
import type { Service } from '../../model/objects.js'
import { isDockerSocket } from '../../model/services/docker-socket.js'
import { isSite } from '../../model/services/sites.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { belongsToSkepDeploy, isDockerCli, isStackDeploy, stackDeployRefusal } from '../stack-deploy.js'

interface Protection {
  readonly label: LabelName
  /** Completes "so that …". */
  readonly harm: string
  /** Whether a spec still has what the label protects. */
  readonly isNeeded: (spec: ServiceSpec) => boolean
}

const protections: readonly Protection[] = [
  {
    label: 'skep.publish-addr',
    harm: 'its ports open at all addresses',
    isNeeded: ({ EndpointSpec }) => (EndpointSpec?.Ports ?? []).length > 0,
  },
  {
    label: 'skep.http.allow',
    harm: 'its site admits all addresses',
    isNeeded: ({ Labels }) => isSite(Labels),
  },
  { label: 'skep.http.auth', harm: 'its site needs no password', isNeeded: ({ Labels }) => isSite(Labels) },
  {
    label: 'skep.api',
    harm: 'its Docker socket gives full access',
    isNeeded: ({ TaskTemplate }) =>
      (TaskTemplate?.ContainerSpec?.Mounts ?? []).some(({ Source = '' }) => isDockerSocket(Source)),
  },
  { label: 'skep.network-mode', harm: 'its traffic bypasses the other service', isNeeded: () => true },
]

/**
 * @param version the version of the service that the client has read.
 * @throws {SwarmError} InvalidArgument if the update drops a protection; FailedPrecondition if it rebuilds a service of
 *   `skep deploy` from a Compose file.
 */
export function checkDroppedLabels(
  request: Pick<FastifyRequest, 'headers' | 'raw'>,
  service: Service,
  spec: ServiceSpec,
  version: number,
): void {
  const { Name: name, Labels: before = {} } = service.spec
  const { Labels: after = {} } = spec
  const dropped = Object.keys(before).filter((label) => !Object.hasOwn(after, label))
  if (!dropped.some((label) => label.startsWith('skep.'))) return
  // The client may not have seen the label yet. It retries after this error.
  checkVersion(service, version)

  // An update that has no other effect on the labels is meant to remove them.
  const onlyRemoves =
    spec.Labels !== undefined &&
    dropped.every((label) => label.startsWith('skep.')) &&
    Object.entries(after).every(([label, value]) => before[label] === value)

  // This catches the programs that copy `docker stack deploy`, and that command itself behind some proxies.
  const stack = getStackName({ spec })
  const isRebuilt = dropped.includes(containerNameLabel) && !(onlyRemoves && dropped.length === 1)
  if (stack !== undefined && isRebuilt && belongsToSkepDeploy(service)) throw stackDeployRefusal(stack)

  // A file states all labels of its service, except those that `skep deploy` has made from other keys.
  const isDeliberate = isStackDeploy(request)
    ? service.compose === undefined
    : isDockerCli(request) || onlyRemoves
  const lost = protections.find(({ label, isNeeded }) => dropped.includes(label) && isNeeded(spec))
  if (isDeliberate || lost === undefined) return
  const { label, harm } = lost
  const remedy = isStackDeploy(request) ? 'Add it under deploy.labels' : 'Send all labels that it has'
  throw badLabel(
    label,
    `this update drops ${label}=${before[label]} from ${name}, so that ${harm}. ${remedy}, or first remove that label alone, as in ${quoteCommand(argv('docker service update --label-rm', label, name))}`,
  )
}
