import type { Files } from '../../env/io.js'
import type { EngineInfo } from './responses.js'

/** The folders in which an engine keeps its data. They may be on different file systems. */
export interface EngineFolders {
  /** Holds containers, logs and volumes. */
  readonly root: string
  readonly images: string
}

/** Finds the engine's folders. The API does not name the folder of a containerd that dockerd has not started itself. */
export function engineFolders(
  files: Pick<Files, 'read' | 'size'>,
  { DockerRootDir: root = '', DriverStatus }: Pick<EngineInfo, 'DockerRootDir' | 'DriverStatus'>,
): EngineFolders {
  const usesContainerd = DriverStatus?.some(([, value]) => value?.startsWith('io.containerd.snapshotter'))
  if (usesContainerd !== true || files.size(`${root}/containerd/daemon`) !== undefined)
    return { root, images: root }
  const settings = files.read('/etc/containerd/config.toml') ?? ''
  const images = /^root\s*=\s*["'](.+?)["']/m.exec(settings)?.[1] ?? '/var/lib/containerd'
  return { root, images: files.size(images) === undefined ? root : images }
}
