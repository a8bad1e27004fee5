import { open, readFile, readlink, stat } from 'node:fs/promises'
import { O_PATH } from '../../../env/libc.js'
import { errorText, wrongState } from '../../../model/errors.js'
import { isBelow } from '../../../model/local-volumes.js'
import { asBind } from '../../../worker/engine/host-paths.js'
import type { EngineMount } from '../../../worker/engine/types.js'
import { stopFollowingLinks } from '../../../worker/transfer/archive/process.js'
import type { EngineVolumes } from '../../../worker/transfer/volumes/engine-volumes.js'
import { resolveHostPath } from '../../../worker/transfer/volumes/exposed-paths.js'

/**
 * Confines restic to the files of tasks. restic opens files by their paths, and a task can swap any folder for a link
 * meanwhile: to restic's environment, its SSH key, its cache or a target folder.
 */

/**
 * Returns the mounts to create, with sources that have no links. A path within another mount gets no mount of its own,
 * because a task could redirect its mount point, for example onto restic's programs.
 * @throws {SwarmError} as `resolveHostPath`.
 */
export async function resolveMounts(
  mounts: readonly EngineMount[],
  host: Pick<EngineVolumes, 'list' | 'users'>,
): Promise<readonly EngineMount[]> {
  if (mounts.length === 0) return []
  const [volumes, containers] = await Promise.all([host.list(), host.users()])
  const resolved = await Promise.all(
    mounts.map(async (given) => {
      const mount = asBind(given, volumes)
      if (mount.Type !== 'bind') return mount
      return { ...mount, Source: (await resolveHostPath(mount.Source ?? '', containers)).path }
    }),
  )
  return resolved.filter(({ Target }) => !mounts.some((outer) => isBelow(Target, outer.Target)))
}

/**
 * Checks that a running container has got the mounts of `resolveMounts`, and makes the kernel follow no link on them.
 * @throws {SwarmError} FailedPrecondition.
 */
export async function sealMounts(
  { pid, hostname }: { readonly pid: number; readonly hostname: string },
  mounts: readonly EngineMount[],
  signal: AbortSignal,
): Promise<void> {
  const root = `/proc/${pid}/root`
  const refuse = (cause: unknown): never => {
    signal.throwIfAborted()
    throw wrongState(
      `cannot keep restic from following a task's links (${errorText(cause)}): backups and restores need Linux 5.14 or newer, and skepd as root on the engine's host`,
      cause,
    )
  }
  // An engine in a virtual machine names a process that is another one here.
  if ((await readFile(`${root}/etc/hostname`, 'utf8').catch(refuse)).trim() !== hostname)
    refuse(new Error('its container is not on this host'))
  for (const { Type, Source = '', Target } of mounts) {
    if (Type === 'bind' && !(await isAt(Source, `${root}${Target}`)))
      throw wrongState(`${Source} was replaced while the engine mounted it: try again`)
  }
  const targets = mounts.map(({ Target }) => Target)
  await stopFollowingLinks(pid, targets, signal).catch(refuse)
}

/**
 * Whether `mounted` is the file at `source`, and `source` has no symlinks. Both checks use one descriptor, to avoid a
 * race.
 */
async function isAt(source: string, mounted: string): Promise<boolean> {
  const handle = await open(source, O_PATH)
  try {
    const [wanted, found] = [await handle.stat({ bigint: true }), await stat(mounted, { bigint: true })]
    const location = await readlink(`/proc/self/fd/${handle.fd}`)
    return location === source && wanted.dev === found.dev && wanted.ino === found.ino
  } finally {
    await handle.close()
  }
}
