import { setMaxListeners } from 'node:events'
import { Readable } from 'node:stream'
import { DaemonConnection } from '../../client/connection.js'
import type { EngineResponse } from '../../client/transport.js'
import { withAnySignal } from '../../env/any-signal.js'
import { Condition } from '../../env/condition.js'
import { ownTurn } from '../../env/turns.js'
import { pressureText } from '../../model/disk.js'
import { badRequest, SwarmError } from '../../model/errors.js'
import { parseImageReference } from '../../model/image-reference.js'
import { EngineApi } from '../../worker/engine/api.js'
import type { RequestAccess } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import type { ImageQuestion, Translation, TranslationJob, TranslatorQuestion } from './messages.js'
import { runTranslator } from './process.js'

/** The time limit of a translation, including the wait for a free process and the image pulls. */
const longestMinutes = 15

/** Turns the Compose models of a manager's callers into specs. */
export class Translator {
  readonly #context: RouteContext
  /** The caller of each running process: a deployer's name, or undefined for an administrator. */
  readonly #running = new Map<TranslationJob, string | undefined>()
  readonly #ended = new Condition()

  constructor(context: RouteContext) {
    this.#context = context
  }

  /**
   * @param gone aborts when the client has gone.
   * @throws {SwarmError} those of `runTranslator`; Unavailable if it takes too long.
   */
  async translate(access: RequestAccess, job: TranslationJob, gone: AbortSignal): Promise<Translation> {
    const { env, backend, closing } = this.#context
    const user = access.restriction?.user.id
    const ended = new AbortController()
    const late = `stack ${job.stack} was not ready to deploy in ${longestMinutes} minutes, and has not changed: check its registries`
    const cancel = env.after(longestMinutes * 60_000, () => ended.abort(new SwarmError('Unavailable', late)))
    return withAnySignal([gone, closing, ended.signal], async (signal) => {
      setMaxListeners(0, signal)
      try {
        await this.#occupy(job, user, signal)
        return await runTranslator(
          backend.translatorProgram,
          job,
          (question) => this.#answer(access, question, signal),
          signal,
        )
      } finally {
        // This also ends the questions that are still open.
        ended.abort()
        cancel()
        this.#running.delete(job)
        this.#ended.notify()
      }
    })
  }

  /** Waits until the job may start its process. Each deployer gets one process, and administrators share two. */
  async #occupy(job: TranslationJob, user: string | undefined, signal: AbortSignal): Promise<void> {
    const most = user === undefined ? 2 : 1
    const hasRoom = () => [...this.#running.values()].filter((other) => other === user).length < most
    while (!hasRoom()) {
      await this.#ended.until(hasRoom, signal)
      signal.throwIfAborted()
    }
    this.#running.set(job, user)
  }

  async #answer(
    access: RequestAccess,
    question: TranslatorQuestion,
    signal: AbortSignal,
  ): Promise<EngineResponse> {
    const { env, connectAs } = this.#context
    await ownTurn(env)
    if ('image' in question) return this.#inspect(question, signal)
    const { json, ...request } = question
    const endpoint = { url: 'this manager', options: { createConnection: () => connectAs(access) } }
    return new DaemonConnection(endpoint, (cause) => cause).call(
      { ...request, upload: json && Readable.from(json) },
      signal,
    )
  }

  /** Like its tasks, a deployer gets only an image that its own login can pull, or whose digest it knows. */
  async #inspect({ image, login }: ImageQuestion, signal: AbortSignal): Promise<EngineResponse> {
    const {
      engine,
      swarm: { disk },
    } = this.#context.backend
    if (parseImageReference(image) === undefined) throw badRequest('invalid reference format')
    const api = new EngineApi(engine)
    if (!image.includes('@') || (await api.findImage(image, signal)) === undefined) {
      if (disk?.pressure !== undefined) throw new SwarmError('Unavailable', pressureText(disk.pressure))
      await (disk?.images ?? api).pullImage(image, login, signal)
    }
    return engine.call({ method: 'GET', path: `/images/${image}/json` }, signal)
  }
}
