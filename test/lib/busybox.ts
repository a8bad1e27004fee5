import { request } from './http-client.js'
import { ImageRoot } from './image.js'

/**
 * Makes images in the engine at `socketPath` from the static busybox of the host: all applets linked in
 * `/bin`, default command `sh`. Several tags (default `busybox:latest`) are several images of equal content.
 */
export async function importBusybox(socketPath: string, tags: readonly string[]): Promise<void> {
  const archive = new ImageRoot().pack()
  for (const tag of tags.length === 0 ? ['busybox:latest'] : tags) {
    await importArchive(socketPath, archive, tag, ['CMD ["sh"]'])
  }
}

/** Makes an image from a tar of its root file system, and Dockerfile instructions such as `CMD`. */
export async function importArchive(
  socketPath: string,
  archive: Buffer,
  tag: string,
  instructions: readonly string[],
): Promise<void> {
  const at = tag.lastIndexOf(':')
  const query = new URLSearchParams({ fromSrc: '-', repo: tag.slice(0, at), tag: tag.slice(at + 1) })
  for (const instruction of [...instructions, 'ENV PATH=/bin']) query.append('changes', instruction)
  const reply = await request({ socketPath }, 'POST', `/v1.41/images/create?${query.toString()}`, {
    body: archive,
    headers: { 'Content-Type': 'application/x-tar' },
  })
  if (reply.status !== 200 || reply.text.includes('"error"')) {
    throw new Error(`import of ${tag} failed: ${reply.status} ${reply.text}`)
  }
}
