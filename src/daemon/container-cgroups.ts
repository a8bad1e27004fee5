// Tells the clients in containers from those of the host. A container in the host's network reaches its loopback ports,
// and its root has the host's uid 0, so only the cgroup differs.
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { tryOr } from '../env/expected-errors.js'

/** The second is the place of version 2 on a host that has both versions. */
const usualRoots = ['/sys/fs/cgroup', '/sys/fs/cgroup/unified']
/** The ID of a container of Docker, Podman or containerd, or of a build step of BuildKit. */
const containerId = /[\da-f]{64}|(?<=buildkit\/|:docker:)[\da-z]{25}/g
const maxRemembered = 1000

export type ContainerTest = (cgroupId: bigint) => boolean

/**
 * Returns a test of whether a cgroup belongs to a container, other than one in which this process runs itself.
 * @returns undefined on a host without cgroup v2.
 */
export function createContainerTest(roots: readonly string[] = usualRoots): ContainerTest | undefined {
  const root = roots.find((path) => statSync(join(path, 'cgroup.controllers'), { throwIfNoEntry: false }))
  if (root === undefined) return undefined
  const ownCgroups = readFileSync('/proc/self/cgroup', 'utf8')
  // The kernel does not reuse the IDs.
  const verdicts = new Map<bigint, boolean>()
  return (cgroupId) => {
    const known = verdicts.get(cgroupId)
    if (known !== undefined) return known
    // A skepd in a container does not see the host's cgroups.
    const path = findCgroup(root, cgroupId) ?? ''
    const isContainer = (path.match(containerId) ?? []).some((id) => !ownCgroups.includes(id))
    if (verdicts.size >= maxRemembered) verdicts.clear()
    verdicts.set(cgroupId, isContainer)
    return isContainer
  }
}

/** Searches breadth-first. Any cgroup may disappear meanwhile. */
function findCgroup(root: string, id: bigint): string | undefined {
  const paths = [root]
  for (const path of paths) {
    if (tryOr(undefined, () => statSync(path, { bigint: true }).ino) === id) return path
    const entries = tryOr([], () => readdirSync(path, { withFileTypes: true }))
    for (const entry of entries) if (entry.isDirectory()) paths.push(join(path, entry.name))
  }
  return undefined
}
