// Refuses an update of a service that loses a protection by accident. Only the route can tell, because it knows the
// client: Docker's CLI edits the current spec, while an SDK replaces all labels with those that its caller names.
import type { FastifyRequest } from 'fastify'
import { checkVersion } from '../../manager/control/lookup.js'
import { isHookLabel } from '../../model/labels/hooks.js'
import { badLabel, labelDefinitions } from '../../model/labels/index.js'
import type { LabelName } from '../../model/labels/table.js'
import { containerNameLabel } from '../../model/networks/network-labels.js'
import type { Service } from '../../model/objects.js'
import { isDockerSocket } from '../../model/services/docker-socket.js'
import { isSite } from '../../model/services/sites.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { belongsToSkepDeploy, isDockerCli, isStackDeploy, stackDeployRefusal } from '../stack-deploy.js'

/** Describes the loss of one label. */
interface Loss {
  /** Completes "so that …". */
  readonly harm?: string
  /** Whether a spec still has what the label is about. Default: true. */
  readonly isNeeded?: (spec: ServiceSpec, before: ServiceSpec) => boolean
}

const getImage = ({ TaskTemplate }: ServiceSpec) => TaskTemplate?.ContainerSpec?.Image

const losses: ReadonlyMap<string, Loss> = new Map<LabelName, Loss>([
  [
    'skep.publish-addr',
    {
      harm: 'its ports open at all addresses',
      isNeeded: ({ EndpointSpec }) => (EndpointSpec?.Ports ?? []).length > 0,
    },
  ],
  ['skep.http.allow', { harm: 'its site admits all addresses', isNeeded: ({ Labels }) => isSite(Labels) }],
  ['skep.http.auth', { harm: 'its site needs no password', isNeeded: ({ Labels }) => isSite(Labels) }],
  [
    'skep.api',
    {
      harm: 'its Docker socket gives full access',
      isNeeded: ({ TaskTemplate }) =>
        (TaskTemplate?.ContainerSpec?.Mounts ?? []).some(({ Source = '' }) => isDockerSocket(Source)),
    },
  ],
  ['skep.network-mode', { harm: 'its traffic bypasses the other service' }],
  ['skep.security-opt', { harm: 'its containers lose those restrictions' }],
  ['skep.image', { isNeeded: (spec, before) => getImage(spec) === getImage(before) }],
])

/** Every setting in the table of labels is guarded, so a new label is too. */
function isNeeded(label: string, spec: ServiceSpec, before: ServiceSpec): boolean {
  const definition = labelDefinitions.get(label)
  if (definition === undefined || definition.isInternal) return false
  return losses.get(label)?.isNeeded?.(spec, before) ?? true
}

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
  // A stack that is handed over to Docker's CLI gives up the defaults of `skep deploy`, but none of its protections.
  const guarded = isStackDeploy(request) ? dropped.filter((label) => losses.get(label)?.harm) : dropped
  const lost = guarded.filter((label) => isNeeded(label, spec, service.spec))
  const [first] = lost
  if (isDeliberate || first === undefined) return

  const settings = lost.map((label) => (isHookLabel(label) ? label : `${label}=${before[label]}`))
  const harms = lost.flatMap((label) => losses.get(label)?.harm ?? [])
  const consequence = harms.length === 0 ? '' : `, so that ${harms.join(', and ')}`
  const [pronoun, noun] = lost.length === 1 ? ['it', 'that label'] : ['them', 'those labels']
  const remedy = isStackDeploy(request) ? `Add ${pronoun} under deploy.labels` : 'Send all labels that it has'
  const removal = argv('docker service update', ...lost.map((label) => ({ '--label-rm': label })), name)
  throw badLabel(
    first,
    `this update drops ${settings.join(', ')} from ${name}${consequence}. ${remedy}, or first remove ${noun} alone, as in ${quoteCommand(removal)}`,
  )
}
