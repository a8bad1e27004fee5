import { DockerClient, tolerating } from '../../../client/client.js'
import { containerShape } from '../../../client/responses.js'
import type { ApiTransport } from '../../../client/transport.js'

/** Pauses and unpauses containers for `skep.backup.mode=pause`. Its methods throw the errors of `DockerClient`. */
export interface Freezer {
  /** Whether the container can write: it exists, runs, and is not paused. */
  isActive(containerId: string): Promise<boolean>
  pause(containerId: string): Promise<void>
  /** @returns false if the container was not paused. */
  unpause(containerId: string): Promise<boolean>
}

export function engineFreezer(engine: ApiTransport): Freezer {
  const client = new DockerClient(engine)
  const readStatus = async (id: string) =>
    (await tolerating([404], client.read(containerShape, 'GET', `/containers/${id}/json`)))?.State.Status
  return {
    isActive: async (id) => ['running', 'stopping'].includes((await readStatus(id)) ?? ''),
    pause: async (id) => void (await client.send('POST', `/containers/${id}/pause`)),
    async unpause(id) {
      if ((await readStatus(id)) !== 'paused') return false
      await client.send('POST', `/containers/${id}/unpause`)
      return true
    },
  }
}
