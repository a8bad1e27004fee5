import { readFile, realpath, stat } from 'node:fs/promises'
import type { VolumeInspect } from '../../engine/responses.js'
import { fileSystemOf } from '../../../env/mount-table.js'
import { declaredDataMounts, keepsLocalData, type DataMount } from '../../../model/local-volumes.js'
import type { ContainerSpec } from '../../../model/spec/index.js'

/**
 * Returns the indexes of the `Mounts` that store data on this node's own disks.
 * @param spec the container spec, with its templates expanded.
 * @param inspectVolume needed because an existing volume keeps its driver and options, regardless of the spec.
 */
export async function findLocalMounts(
  spec: ContainerSpec,
  inspectVolume: (name: string) => Promise<VolumeInspect>,
): Promise<readonly number[]> {
  const mountInfo = await readFile('/proc/self/mountinfo', 'utf8')
  const isLocal = async ({ type, source }: DataMount) =>
    type === 'bind' ? isLocalPath(source, mountInfo) : isLocalVolume(await inspectVolume(source), mountInfo)
  const local: number[] = []
  for (const mount of declaredDataMounts({ ContainerSpec: spec }))
    if (await isLocal(mount)) local.push(mount.index)
  return local
}

async function isLocalVolume({ Driver, Options }: VolumeInspect, mountInfo: string): Promise<boolean> {
  const { type = '', o: flags = '', device = '' } = Options ?? {}
  if (Driver !== 'local' || !keepsLocalData(type)) return false
  const isBind = flags.split(',').some((flag) => flag === 'bind' || flag === 'rbind')
  return !isBind || (await isLocalPath(device, mountInfo))
}

async function isLocalPath(path: string, mountInfo: string): Promise<boolean> {
  try {
    const target = await realpath(path)
    if (!keepsLocalData(fileSystemOf(target, mountInfo))) return false
    const file = await stat(target)
    return file.isDirectory() || file.isFile()
  } catch {
    // The path may be visible to the engine but not to skepd, so decide from the mount table alone.
    return keepsLocalData(fileSystemOf(path, mountInfo))
  }
}
