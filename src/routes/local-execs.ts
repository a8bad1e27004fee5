import type { Writable } from 'node:stream'
import { Type } from 'typebox'
import { SwarmError } from '../model/errors.js'
import { Shape } from '../model/validation/shape.js'
import type { HostEngine } from '../worker/engine/interface.js'
import { parseBody } from './http/engine.js'

/** The number of exec IDs to remember. The oldest are dropped, because their clients have almost certainly gone. */
export const maxExecs = 10_000

const startPath = /^\/exec\/([0-9a-f]{1,128})\/start(\?|$)/
const inspectPath = /^\/exec\/([0-9a-f]{1,128})\/json(\?|$)/
const execShape = new Shape(
  Type.Object({
    OpenStdout: Type.Boolean(),
    OpenStderr: Type.Boolean(),
    Pid: Type.Number(),
    /** Podman resets `Pid` when the process ends, and sets this. */
    CanRemove: Type.Boolean(),
  }),
)

/**
 * Makes `docker exec` fail if a restart of skepd has cut off its output. The docker CLI mistakes the closed connection
 * for the end of the output, and inspects the exec. If the engine responded, the CLI would exit with 0. So skepd
 * responds with 404 for execs from before its restart, as dockerd does.
 */
export class LocalExecs {
  readonly #engine: Pick<HostEngine, 'call'>
  /** The IDs of the execs that were started through this process. */
  readonly #started = new Set<string>()

  constructor(engine: Pick<HostEngine, 'call'>) {
    this.#engine = engine
  }

  /**
   * Call this before a request goes to the engine.
   * @param path the request path without the API version prefix.
   * @param client receives the response.
   * @throws {SwarmError} NotFound if the request inspects an exec whose output has not passed through this process.
   */
  async admit(path: string, client: Writable): Promise<void> {
    const [, startedId] = startPath.exec(path) ?? []
    if (startedId !== undefined) {
      this.#remember(startedId)
      // Remember it again at its end, because newer execs may have evicted a long-running one from the list.
      client.once('finish', () => this.#remember(startedId))
    }
    const [, id] = inspectPath.exec(path) ?? []
    if (id === undefined || this.#started.has(id)) return
    const response = await this.#engine.call({ method: 'GET', path: `/exec/${id}/json` })
    const exec = response.status === 200 ? parseBody(response) : undefined
    if (!execShape.validate(exec) || this.#started.has(id)) return
    const hasOutput = exec.OpenStdout || exec.OpenStderr
    const hasStarted = exec.Pid > 0 || exec.CanRemove
    if (hasOutput && hasStarted)
      throw new SwarmError(
        'NotFound',
        `No such exec instance: ${id}: it did not run through this skepd, or skepd has restarted and its output may be incomplete`,
      )
  }

  #remember(id: string): void {
    this.#started.delete(id)
    this.#started.add(id)
    const [oldest] = this.#started
    if (this.#started.size > maxExecs && oldest !== undefined) this.#started.delete(oldest)
  }
}
