import { rmdir } from 'node:fs/promises'
import type { Env } from '../../env/env.js'
import type { Files } from '../../env/io.js'
import { stripAlgorithm } from '../../model/images/local-images.js'
import type { EngineInfo } from '../../client/responses.js'

/** The directories in which an engine keeps its data. They may be on different file systems. */
export interface EngineDirectories {
  /** Holds containers, logs and volumes. */
  readonly root: string
  readonly images: string
}

/**
 * Finds the engine's directories. With the containerd image store, the images may be in the directory of the host's own
 * containerd. Docker's API does not name that directory, so it is read from containerd's configuration.
 */
export function engineDirectories(
  files: Pick<Files, 'read' | 'size'>,
  { DockerRootDir: root = '', DriverStatus }: Pick<EngineInfo, 'DockerRootDir' | 'DriverStatus'>,
): EngineDirectories {
  const usesContainerd = DriverStatus?.some(([, value]) => value?.startsWith('io.containerd.snapshotter'))
  if (usesContainerd !== true || files.size(`${root}/containerd/daemon`) !== undefined)
    return { root, images: root }
  const images = hostContainerdDirectory(files)
  return { root, images: files.size(images) === undefined ? root : images }
}

/**
 * Removes the empty directory `swarm` that dockerd creates at each start. An old backup script that archives Docker's
 * swarm state from there then fails, instead of silently saving nothing. Never rejects.
 */
export async function removeSwarmDirectory(
  { log }: Pick<Env, 'log'>,
  { root }: EngineDirectories,
): Promise<void> {
  if (root === '') return
  await rmdir(`${root}/swarm`).catch((err: NodeJS.ErrnoException) => {
    if (err.code !== 'ENOENT') log.debug({ err }, "could not remove the directory of Docker's swarm")
  })
}

/**
 * Lists the files in which an engine may keep a registry's manifest or index. No API returns these. Docker has them in
 * containerd's content store, even with its classic image store. Podman has them beside the image.
 * @param digest the manifest's digest. Like `imageId`, it has the form `sha256:…`.
 */
export function listManifestPaths(
  files: Pick<Files, 'read'>,
  { DockerRootDir: root = '', Driver = '' }: Pick<EngineInfo, 'DockerRootDir' | 'Driver'>,
  imageId: string,
  digest: string,
): readonly string[] {
  const blob = `io.containerd.content.v1.content/blobs/sha256/${stripAlgorithm(digest)}`
  return [
    `${root}/containerd/daemon/${blob}`,
    `${hostContainerdDirectory(files)}/${blob}`,
    `${root}/content/data/blobs/sha256/${stripAlgorithm(digest)}`,
    `${root}/${Driver}-images/${stripAlgorithm(imageId)}/=${Buffer.from(`manifest-${digest}`).toString('base64')}`,
  ]
}

function hostContainerdDirectory(files: Pick<Files, 'read'>): string {
  const settings = files.read('/etc/containerd/config.toml') ?? ''
  return /^root\s*=\s*["'](.+?)["']/m.exec(settings)?.[1] ?? '/var/lib/containerd'
}
