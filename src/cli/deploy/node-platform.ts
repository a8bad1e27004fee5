import { normalArchitecture } from '../../model/placement/platform.js'
import { call, type Api } from '../../routes/call.js'
import type { ImageBuild } from '../compose/builds/builds.js'

/** Returns the platform that all nodes share, such as `linux/arm64`. Undefined if they differ. */
export async function fetchNodePlatform(api: Api): Promise<string | undefined> {
  const platforms = new Set<string>()
  for (const { Description, Spec } of await call(api, 'GET /nodes')) {
    const { OS, Architecture } = Description?.Platform ?? {}
    if (!OS || !Architecture || Spec.Availability === 'drain') continue
    // Nodes report the kernel's name for 32-bit ARM, such as `armv7l`.
    const architecture = normalArchitecture(Architecture).replace(/^armv(\d)l?$/, 'arm/v$1')
    platforms.add(`${OS}/${architecture}`)
  }
  return platforms.size === 1 ? [...platforms][0] : undefined
}

/** A deployer builds on its own machine, whose architecture may differ from the nodes'. A file's `platform` stays. */
export async function withNodePlatform(
  api: Api,
  builds: readonly ImageBuild[],
): Promise<readonly ImageBuild[]> {
  const platform = builds.length === 0 ? undefined : await fetchNodePlatform(api)
  if (platform === undefined) return builds
  return builds.map((build) => {
    const { args } = build.call
    if (args.some((arg) => arg.startsWith('--platform='))) return build
    return { ...build, call: { ...build.call, args: [`--platform=${platform}`, ...args] } }
  })
}
