import { mapBindSources, mountsRelay, userSource } from '../../worker/executor/socket-mounts/sources.js'
import type { RouteContext } from '../context.js'
import type { ContainerRewriter, InspectedContainer } from './rewriter.js'

/** A container that mounts the engine's socket gets Skep's API there. Users still see the path that they gave. */
export function socketMountRewriter({ backend: { socketMounts } }: RouteContext): ContainerRewriter {
  return {
    isActive: () => socketMounts?.isUsed ?? false,
    create: (body) => socketMounts?.redirect(body) ?? body,
    inspect: withUserSources,
    list: (containers) =>
      containers.some(mountsRelay)
        ? containers.map((container) => mapBindSources(container, userSource))
        : containers,
  }
}

/** Works for containers of any node. */
export function withUserSources(container: InspectedContainer): InspectedContainer {
  if (!mountsRelay(container)) return container
  return {
    ...mapBindSources(container, userSource),
    HostConfig: mapBindSources(container.HostConfig ?? {}, userSource),
  }
}
