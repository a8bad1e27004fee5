// A task with the label `skep.api=discover` may use only the read-only discovery API. This file finds mounts through
// which such a task could bypass that limit.
import { realpath, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { controlDirectories, hasDotDot } from '../../../model/services/discovery.js'

/** Like `realpath`, but also works if the trailing components of the path do not exist. */
export function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async () => join(await resolveLinks(dirname(path)), basename(path)))
}

/**
 * Finds a host path that, if mounted, could give a container full access to the engine's or skepd's API. It is unsafe
 * if it contains, or is inside, a protected path. Any socket is unsafe too, because we cannot tell what listens on it.
 * @param protectedPaths the paths to protect: this node's API sockets and data root. Well-known directories such as
 * `/run/docker` are always protected.
 */
export async function findBypass(
  paths: readonly string[],
  protectedPaths: readonly string[],
): Promise<string | undefined> {
  const lineages = await Promise.all([...protectedPaths, ...controlDirectories].map(identifyPathAndParents))
  for (const path of paths) {
    const own = await identifyPathAndParents(path)
    const overlaps = lineages.some((other) => other.includes(own[0]) || own.includes(other[0]))
    const isSocket = (await stat(path).catch(() => undefined))?.isSocket() === true
    if (overlaps || isSocket || hasDotDot(path)) return path
  }
  return undefined
}

/**
 * Returns an identifier for the file at `path` and for each directory above it. Existing files are identified by device
 * and inode number, because bind mounts can make the same directory appear under several paths.
 */
async function identifyPathAndParents(path: string): Promise<readonly [string, ...string[]]> {
  const real = await resolveLinks(path)
  const identity = await stat(real, { bigint: true }).then(
    ({ dev, ino }) => `${dev}:${ino}`,
    () => real,
  )
  return real === '/' ? [identity] : [identity, ...(await identifyPathAndParents(dirname(real)))]
}
