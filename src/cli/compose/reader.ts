import { ComposeError } from '../../compose/positions.js'
import type { ReadFile } from '../../compose/project.js'
import { ProjectSize } from '../../compose/size.js'
import { getOrInsert } from '../../env/maps.js'
import { errorText } from '../../model/errors.js'
import { formatLimit, limits } from '../../model/limits.js'
import { decodeText } from '../../model/text/decode.js'

/** Reads the text files for one load of a project, and keeps that load within the limits. */
export class ProjectReader {
  readonly readFile: ReadFile
  readonly size = new ProjectSize()
  readonly #texts = new Map<string, string | undefined>()
  #bytes = 0
  #documents = 0

  constructor(readFile: ReadFile) {
    this.readFile = readFile
  }

  /** The texts of the files that have been read so far. */
  get texts(): readonly string[] {
    return [...this.#texts.values()].filter((text) => text !== undefined)
  }

  /** Returns a file's text, or undefined if it does not exist. @throws {ComposeError} if it is no text, or too large. */
  text(path: string): string | undefined {
    return getOrInsert(this.#texts, path, () => {
      const content = this.readFile(path)
      return content && this.#accept(content, path)
    })
  }

  /** @throws {ComposeError} once the project has loaded too many YAML documents. */
  countDocuments(count: number, path: string): void {
    this.#documents += count
    if (this.#documents > limits.projectFiles.max)
      throw new ComposeError(
        `with ${path}, the project exceeds the limit of ${formatLimit(limits.projectFiles)}: include each file only once, or join files`,
      )
  }

  #accept(content: Buffer, path: string): string {
    this.#bytes += content.length
    if (this.#bytes > limits.fileBytes.max)
      throw new ComposeError(
        `with ${path}, the project's files exceed the limit of ${formatLimit(limits.fileBytes)}: split the project`,
      )
    try {
      return decodeText(content, path)
    } catch (error) {
      throw new ComposeError(errorText(error))
    }
  }
}
