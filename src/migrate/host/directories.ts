import { dirname, join } from 'node:path'
import type { Files } from '../../env/io.js'
import { SwarmDirectory } from '../../node/membership/state-file.js'
import type { MigrationSettings } from '../protocol.js'

/**
 * The directories in which dockerd and skepd keep their swarm state. A host migrates with two renames: Docker's
 * directory is moved aside, and then Skep's is moved into place. So after a reboot at any point, at most one daemon is
 * in a swarm.
 */
export class SwarmDirectories {
  /** The directory from which dockerd loads its swarm state. */
  readonly docker: string
  /** Where dockerd's swarm state is moved when the host migrates to Skep. An undo moves it back. */
  readonly saved: string
  /** The directory from which skepd loads its swarm state. */
  readonly skep: SwarmDirectory
  /** Where skepd's swarm state is prepared, before `activate` moves it into place. */
  readonly staged: SwarmDirectory
  readonly #files: Files

  constructor(files: Files, settings: Pick<MigrationSettings, 'dataRoot' | 'directory'>, dockerRoot: string) {
    this.#files = files
    this.docker = join(dockerRoot, 'swarm')
    this.saved = join(dockerRoot, 'swarm.before-skep')
    this.skep = new SwarmDirectory(files, settings.dataRoot)
    this.staged = new SwarmDirectory(files, settings.directory)
  }

  get isSaved(): boolean {
    return this.#files.list(this.saved).length > 0
  }

  /** The current location of dockerd's swarm state: its usual directory, or `saved` if it has been moved aside. */
  get ofDockerSwarm(): string {
    return this.isSaved ? this.saved : this.docker
  }

  /** Moves dockerd's swarm state aside, so that dockerd starts with swarm mode off. dockerd must be stopped. */
  async save(): Promise<void> {
    if (!this.isSaved) await this.#replace(this.docker, this.saved)
  }

  /** Moves dockerd's swarm state back, so that it rejoins its swarm when it starts. dockerd must be stopped. */
  async restore(): Promise<void> {
    if (this.isSaved) await this.#replace(this.saved, this.docker)
  }

  /** Moves the staged swarm state into place, so that skepd starts as a member of the swarm. skepd must be stopped. */
  async activate(): Promise<void> {
    if (this.staged.containsCertificate) await this.#replace(this.staged.path, this.skep.path)
  }

  async #replace(from: string, to: string): Promise<void> {
    await this.#files.remove(to)
    await this.#files.rename(from, to)
    for (const path of [from, to]) await this.#files.syncDirectory(dirname(path))
  }
}
