import type { FastifyInstance } from 'fastify'
import { isOlderThan } from '../model/api-version.js'
import { DockerClient } from '../client/client.js'
import type { RouteContext } from './context.js'
import { forwardToEngine } from './engine.js'
import { sendUnchecked } from './http/response.js'
import { parseLenientBoolean } from './http/query.js'
import { intercept } from './serve.js'
import { relayedRoutes } from './schema/engine/routes.js'

/** The first API version in which the engine computes the disk usage totals. In older versions, the client does. */
const sumsSince = '1.52'

/** The response of `GET /system/df` from an older engine, which does not report totals. */
interface Usage {
  readonly LayersSize?: number
  readonly Images?: readonly {
    readonly Size: number
    readonly SharedSize: number
    readonly Containers: number
  }[]
  readonly Containers?: readonly { readonly SizeRw?: number; readonly State: string }[]
  readonly Volumes?: readonly {
    readonly UsageData?: { readonly Size: number; readonly RefCount: number } | null
  }[]
  readonly BuildCache?: readonly {
    readonly Size: number
    readonly InUse: boolean
    readonly Shared: boolean
  }[]
}

interface Item {
  readonly size: number
  readonly isActive: boolean
}

/** Handles `docker system df`. Adds the totals for an older engine, because current clients show zeros without them. */
export function registerDiskUsageRoute(app: FastifyInstance, { backend: { engine } }: RouteContext): void {
  intercept(app, relayedRoutes.diskUsage, async (request, reply) => {
    if (isOlderThan(request.apiVersion, sumsSince) || !isOlderThan(engine.apiVersion, sumsSince))
      return forwardToEngine(engine, request, reply)
    const usage = (await new DockerClient(engine).json('GET', request.url)) as Usage
    const isVerbose = parseLenientBoolean(request.query, 'verbose')
    const types = new URLSearchParams(request.url.split('?')[1]).getAll('type')
    const selected = Object.entries(computeTotals(usage, isVerbose)).filter(
      ([, { type }]) => types.length === 0 || types.includes(type),
    )
    const response = Object.fromEntries(selected.map(([name, { sum }]) => [name, sum]))
    return sendUnchecked(reply, isVerbose ? response : { ...usage, ...response })
  })
}

/** Behaviour: docker/cli cli/command/formatter/disk_usage.go. */
function computeTotals(usage: Usage, isVerbose: boolean) {
  const { LayersSize: layersSize = 0, Images, Containers, Volumes, BuildCache } = usage
  const images = (Images ?? []).map(({ Size, SharedSize, Containers: users }) => ({
    size: Size < 0 || SharedSize < 0 ? 0 : Size - SharedSize,
    isActive: users > 0,
  }))
  const containers = (Containers ?? []).map(({ SizeRw = 0, State }) => ({
    size: SizeRw,
    isActive: ['running', 'paused', 'restarting'].includes(State),
  }))
  const volumes = (Volumes ?? []).map(({ UsageData }) => ({
    size: Math.max(0, UsageData?.Size ?? 0),
    isActive: (UsageData?.RefCount ?? 0) > 0,
  }))
  const cache = (BuildCache ?? []).map(({ Size, InUse, Shared }) => ({
    size: Shared ? 0 : Size,
    isActive: InUse,
  }))
  const sum = (
    items: readonly Item[],
    shown: readonly object[] | null | undefined,
    total = sumSizes(items),
  ) => ({
    ActiveCount: items.filter(({ isActive }) => isActive).length,
    TotalCount: items.length,
    Reclaimable: total - sumSizes(items.filter(({ isActive }) => isActive)),
    TotalSize: total,
    ...(isVerbose && { Items: shown ?? [] }),
  })
  return {
    // Layers that several images share are counted once.
    ImageUsage: { type: 'image', sum: sum(images, Images, layersSize) },
    ContainerUsage: { type: 'container', sum: sum(containers, Containers) },
    VolumeUsage: { type: 'volume', sum: sum(volumes, Volumes) },
    BuildCacheUsage: { type: 'build-cache', sum: sum(cache, BuildCache) },
  }
}

const sumSizes = (items: readonly Item[]): number => items.reduce((total, { size }) => total + size, 0)
