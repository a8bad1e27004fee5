// The API shows an image's files only through a container. So this file creates one that never starts, called the probe.
import { posix } from 'node:path'
import { tolerating, type DockerClient } from '../../client/client.js'
import { readAll } from '../../client/connection.js'
import { createdShape } from '../../client/responses.js'
import { withAnySignal } from '../../env/any-signal.js'
import { readTar } from '../../env/tar.js'

/** Limits the search, because an image can have any number of directories. A larger tree counts as files. */
const maxEntries = 1000
const maxFileBytes = 2 ** 20

export interface ImageProbe {
  /** The container's name. It must be the same in a retry, which then removes a leftover. */
  readonly name: string
  readonly image: string
  readonly paths: readonly string[]
  readonly isPodman: boolean
}

/** Returns those of the paths at which the image ships files, so that a new volume would not be empty there. */
export async function findShippedPaths(
  api: DockerClient,
  { name, image, paths, isPodman }: ImageProbe,
  signal: AbortSignal,
): Promise<readonly string[]> {
  await removeProbe(api, name)
  try {
    // Podman fills a volume only at the start. Until then, it shows the image's files in place of a tmpfs.
    const Tmpfs = Object.fromEntries(isPodman ? paths.map((path) => [path, '']) : [])
    const json = { Image: image, Cmd: ['true'], HostConfig: { NetworkMode: 'none', Tmpfs } }
    await api.read(createdShape, 'POST', `/containers/create?name=${name}`, { json, signal })
    const shipped: string[] = []
    for (const path of paths) {
      // The engine locks the container until the download has ended.
      const over = new AbortController()
      const search = (either: AbortSignal) => hasFiles(api, name, path, either).finally(() => over.abort())
      if (await withAnySignal([signal, over.signal], search)) shipped.push(path)
    }
    return shipped
  } finally {
    await removeProbe(api, name)
  }
}

/** Returns the text of a small file of an image. It is empty if the image has no such file. */
export async function readImageFile(
  api: DockerClient,
  { name, image }: Pick<ImageProbe, 'name' | 'image'>,
  path: string,
): Promise<string> {
  await removeProbe(api, name)
  const over = new AbortController()
  try {
    const json = { Image: image, Cmd: ['true'], HostConfig: { NetworkMode: 'none' } }
    await api.read(createdShape, 'POST', `/containers/create?name=${name}`, { json })
    const url = `/containers/${name}/archive?path=${encodeURIComponent(path)}`
    const archive = await tolerating([404], api.open('GET', url, { signal: over.signal }))
    if (archive === undefined) return ''
    for await (const { isFile, sizeBytes, content } of readTar(archive.body))
      return isFile && sizeBytes <= maxFileBytes ? (await readAll(content)).toString() : ''
    return ''
  } finally {
    // The engine locks the container until the download has ended.
    over.abort()
    await removeProbe(api, name)
  }
}

export async function removeProbe(api: DockerClient, name: string): Promise<void> {
  await tolerating([404], api.send('DELETE', `/containers/${name}?force=1&v=1`))
}

/** Whether a directory has files. Directories, links and placeholders such as an empty `.keep` do not count. */
async function hasFiles(
  api: DockerClient,
  probe: string,
  path: string,
  signal: AbortSignal,
): Promise<boolean> {
  const url = `/containers/${probe}/archive?path=${encodeURIComponent(`${path}/.`)}`
  const archive = await tolerating([404], api.open('GET', url, { signal }))
  if (archive === undefined) return false
  let entries = 0
  for await (const { name, sizeBytes, isFile } of readTar(archive.body)) {
    if (++entries > maxEntries) return true
    if (isFile && (sizeBytes > 0 || !posix.basename(name).startsWith('.'))) return true
  }
  return false
}
