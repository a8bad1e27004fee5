import { request } from '../clients/http-client.js'
import { cachedRoot } from './image.js'

/**
 * Imports images of the host's static busybox into the engine at `socketPath`, with all applets in `/bin` and the
 * default command `sh`. Each tag (default `busybox:latest`) is a separate image.
 */
export async function importBusybox(socketPath: string, tags: readonly string[]): Promise<void> {
  const archive = cachedRoot('busybox', [])
  for (const tag of tags.length === 0 ? ['busybox:latest'] : tags) {
    await importArchive(socketPath, archive, tag, ['CMD ["sh"]'])
  }
}

/** Imports an image from a tar archive of its root file system, with Dockerfile instructions such as `CMD`. */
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
