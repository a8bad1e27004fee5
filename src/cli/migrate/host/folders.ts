import { dirname, join } from 'node:path'
import type { Files } from '../../../env/io.js'
import { SwarmDirectory } from '../../../node/state-file.js'
import type { MigrationSettings } from '../protocol.js'

/**
 * The swarm folders of a host. A switch is two renames: first Docker's folder goes, then Skep's comes. So whenever the
 * host boots, at most one daemon is in a swarm.
 */
export class SwarmFolders {
  /** The folder from which dockerd starts. */
  readonly docker: string
  /** Docker's folder while Skep has the host. */
  readonly saved: string
  /** The folder from which skepd starts. */
  readonly skep: SwarmDirectory
  /** Skep's folder until the host switches. */
  readonly staged: SwarmDirectory
  readonly #files: Files

  constructor(files: Files, settings: Pick<MigrationSettings, 'dataRoot' | 'folder'>, dockerRoot: string) {
    this.#files = files
    this.docker = join(dockerRoot, 'swarm')
    this.saved = join(dockerRoot, 'swarm.before-skep')
    this.skep = new SwarmDirectory(files, settings.dataRoot)
    this.staged = new SwarmDirectory(files, settings.folder)
  }

  get isSaved(): boolean {
    return this.#files.list(this.saved).length > 0
  }

  /** The folder that holds Docker's swarm now. */
  get ofDockerSwarm(): string {
    return this.isSaved ? this.saved : this.docker
  }

  /** Takes the stopped dockerd out of swarm mode. */
  async save(): Promise<void> {
    if (!this.isSaved) await this.#replace(this.docker, this.saved)
  }

  /** Puts the stopped dockerd back into its swarm. */
  async restore(): Promise<void> {
    if (this.isSaved) await this.#replace(this.saved, this.docker)
  }

  /** Puts the stopped skepd into its swarm. */
  async activate(): Promise<void> {
    if (this.staged.holdsCertificate) await this.#replace(this.staged.path, this.skep.path)
  }

  async #replace(from: string, to: string): Promise<void> {
    await this.#files.remove(to)
    await this.#files.rename(from, to)
    for (const path of [from, to]) await this.#files.syncFolder(dirname(path))
  }
}
