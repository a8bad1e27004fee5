import { join } from 'node:path'
import Type, { type Static } from 'typebox'
import Value from 'typebox/value'
import { replaceFile, type Files } from '../../env/io.js'
import { errorText } from '../../model/errors.js'
import type { WholeFile } from '../../raft/index.js'

const StateSchema = Type.Object({
  listenAddr: Type.String(),
  advertiseAddr: Type.String(),
  /** The last known list of managers. */
  managers: Type.Array(Type.Object({ nodeId: Type.Optional(Type.String()), addr: Type.String() })),
})

/** The addresses and the list of managers that a witness keeps on disk. */
export type WitnessState = Readonly<Static<typeof StateSchema>>

/**
 * Reads and writes the files in `DATA_ROOT/witness`. A witness is a node that votes in Raft, but stores no swarm data.
 */
export class WitnessDirectory {
  readonly path: string
  readonly #files: Files

  constructor(files: Files, dataRoot: string) {
    this.#files = files
    this.path = join(dataRoot, 'witness')
  }

  get certificates(): string {
    return join(this.path, 'certificates')
  }

  /** The file with the witness's Raft term, its vote, and its last log position. */
  get vote(): WholeFile {
    const path = this.#votePath
    return {
      read: () => Promise.resolve(this.#files.read(path)),
      replace: (text) => replaceFile(this.#files, path, text, 0o600),
    }
  }

  /** Deletes the vote file, after the witness was removed from Raft. */
  async forgetVote(): Promise<void> {
    await this.#files.remove(this.#votePath)
    await this.#files.syncDirectory(this.path)
  }

  create(): void {
    this.#files.makeDirectory(this.certificates)
  }

  /** @throws {Error} when the file is damaged. */
  readState(): WitnessState | undefined {
    const text = this.#files.read(this.#statePath)
    if (text === undefined) return undefined
    try {
      const state: unknown = JSON.parse(text)
      if (Value.Check(StateSchema, state)) return state
    } catch (error) {
      throw new Error(`cannot read ${this.#statePath}: ${errorText(error)}`, { cause: error })
    }
    throw new Error(`cannot read ${this.#statePath}: it is not a witness's state`)
  }

  writeState(state: WitnessState): Promise<void> {
    return replaceFile(this.#files, this.#statePath, `${JSON.stringify(state, undefined, 2)}\n`, 0o600)
  }

  get #votePath(): string {
    return join(this.path, 'vote.json')
  }

  get #statePath(): string {
    return join(this.path, 'state.json')
  }
}
