import { apiLabel, usesDiscovery } from '../../model/discovery.js'
import { SwarmError } from '../../model/errors.js'
import { mapBindSources, mountsRelay, userSource } from '../../worker/executor/socket-mounts/sources.js'
import type { RouteContext } from '../context.js'
import type { ContainerRewriter, InspectedContainer } from './rewriter.js'

/** Redirects mounts of the engine's socket to Skep's API. Responses still show the path that the user specified. */
export function socketMountRewriter({ backend: { socketMounts } }: RouteContext): ContainerRewriter {
  return {
    isActive: () => socketMounts?.isUsed ?? false,
    create(body) {
      // Ignoring the label would give the full API to a container whose user believes that it is limited.
      if (usesDiscovery(body.Labels ?? undefined)) {
        const text = `${apiLabel} is a label of services, and would not limit this container: use docker service create, or deploy.labels in a stack`
        throw new SwarmError('InvalidArgument', text)
      }
      return socketMounts?.redirect(body) ?? body
    },
    inspect: withUserSources,
    list: (containers) =>
      containers.some(mountsRelay)
        ? containers.map((container) => mapBindSources(container, userSource))
        : containers,
  }
}

/** Replaces redirected socket mounts with the paths that the user specified. Also works for remote containers. */
export function withUserSources(container: InspectedContainer): InspectedContainer {
  if (!mountsRelay(container)) return container
  return {
    ...mapBindSources(container, userSource),
    HostConfig: mapBindSources(container.HostConfig ?? {}, userSource),
  }
}
