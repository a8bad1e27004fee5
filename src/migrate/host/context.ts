import Type, { type Static } from 'typebox'
import { sleep } from '../../env/env.js'
import type { IoEnv } from '../../env/io.js'
import { dockerSocket, movedDockerSocket } from '../../model/services/docker-socket.js'
import { Shape } from '../../model/validation/shape.js'
import { isSocketOn } from '../../systemd/daemons.js'
import { createDockerApi, type DockerApi } from '../docker-api.js'
import type { MigrationSettings } from '../protocol.js'
import { SwarmDirectories } from './directories.js'
import { readJournal } from './journal.js'
import { HostKeys } from './keys.js'

/** The parts of a host that a migration reads and changes. */
export interface HostContext {
  readonly env: IoEnv
  readonly settings: MigrationSettings
  readonly dockerRoot: string
  readonly dockerd: DockerApi
  readonly skepd: DockerApi
  readonly directories: SwarmDirectories
  readonly keys: HostKeys
}

const InfoSchema = Type.Object({
  DockerRootDir: Type.Optional(Type.String()),
  Swarm: Type.Object({
    LocalNodeState: Type.String(),
    RemoteManagers: Type.Optional(Type.Array(Type.Object({ NodeID: Type.String() }))),
  }),
})
const infoShape = new Shape(InfoSchema)

export const readInfo = (api: DockerApi): Promise<Static<typeof InfoSchema>> => api.get('/info', infoShape)

const retryMs = 1000

/** Builds the host context. Waits for dockerd to report its data root, unless the migration journal already has it. */
export async function openHost(env: IoEnv, settings: MigrationSettings): Promise<HostContext> {
  const dockerd = createDockerApi(() => (isSocketOn() ? movedDockerSocket : dockerSocket))
  const skepd = createDockerApi(() => settings.skepdSocket)
  let dockerRoot = readJournal(env.files, settings.directory)?.dockerRoot
  while (dockerRoot === undefined) {
    try {
      dockerRoot = (await readInfo(dockerd)).DockerRootDir ?? '/var/lib/docker'
    } catch (error) {
      env.log.warn({ err: error }, 'dockerd does not respond; retrying')
      await sleep(env, retryMs)
    }
  }
  const directories = new SwarmDirectories(env.files, settings, dockerRoot)
  const keys = new HostKeys(env, directories, [dockerd, skepd])
  return { env, settings, dockerRoot, dockerd, skepd, directories, keys }
}
