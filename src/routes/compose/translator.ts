import { spawn } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { Readable } from 'node:stream'
import { DaemonConnection } from '../../client/connection.js'
import type { EngineResponse } from '../../client/transport.js'
import { withAnySignal } from '../../env/any-signal.js'
import { Condition } from '../../env/condition.js'
import { ownTurn } from '../../env/turns.js'
import { formatPressure } from '../../model/nodes/disk.js'
import { badRequest, errorText, SwarmError } from '../../model/errors.js'
import { parseImageReference } from '../../model/images/image-reference.js'
import { limits } from '../../model/limits.js'
import { EngineApi } from '../../worker/engine/api.js'
import type { RequestAccess } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import { httpStatus } from '../http/errors.js'
import type {
  ImageQuestion,
  Translation,
  TranslationJob,
  TranslatorResponse,
  TranslatorMessage,
  TranslatorQuestion,
} from './messages.js'

/** The time limit of a translation, including the wait for a free process and the image pulls. */
const longestMinutes = 15

/**
 * Turns the Compose models in API requests into service specs. Each model is untrusted, so it is translated in a child
 * process with limits on CPU time and memory. The child asks skepd for anything that it needs from the swarm, and skepd
 * responds with the rights of the API's caller.
 */
export class Translator {
  readonly #context: RouteContext
  /** The caller of each running process: a deployer's name, or undefined for an administrator. */
  readonly #running = new Map<TranslationJob, string | undefined>()
  readonly #ended = new Condition()

  constructor(context: RouteContext) {
    this.#context = context
  }

  /**
   * @param gone aborts when the client disconnects.
   * @throws {SwarmError} those of `runTranslator`; Unavailable if it takes too long.
   */
  async translate(access: RequestAccess, job: TranslationJob, gone: AbortSignal): Promise<Translation> {
    const { env, backend, closing } = this.#context
    const user = access.restriction?.user.id
    const ended = new AbortController()
    const timeoutText = `stack ${job.stack} was not ready to deploy in ${longestMinutes} minutes, and has not changed: check its registries`
    const cancel = env.after(longestMinutes * 60_000, () =>
      ended.abort(new SwarmError('Unavailable', timeoutText)),
    )
    return withAnySignal([gone, closing, ended.signal], async (signal) => {
      setMaxListeners(0, signal)
      try {
        await this.#occupy(job, user, signal)
        return await runTranslator(
          backend.translatorScript,
          job,
          (question) => this.#respond(access, question, signal),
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
    const hasCapacity = () => [...this.#running.values()].filter((other) => other === user).length < most
    while (!hasCapacity()) {
      await this.#ended.until(hasCapacity, signal)
      signal.throwIfAborted()
    }
    this.#running.set(job, user)
  }

  async #respond(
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

  /**
   * Pulls and inspects an image. A cached image is used only if the reference has a digest. So, as with their tasks,
   * deployers can only reach images that they may pull or whose digest they know.
   */
  async #inspect({ image, login }: ImageQuestion, signal: AbortSignal): Promise<EngineResponse> {
    const {
      engine,
      swarm: { disk },
    } = this.#context.backend
    if (parseImageReference(image) === undefined) throw badRequest('invalid reference format')
    const api = new EngineApi(engine)
    if (!image.includes('@') || (await api.findImage(image, signal)) === undefined) {
      if (disk?.pressure !== undefined) throw new SwarmError('Unavailable', formatPressure(disk.pressure))
      await (disk?.images ?? api).pullImage(image, login, signal)
    }
    return engine.call({ method: 'GET', path: `/images/${image}/json` }, signal)
  }
}

const cpuSeconds = limits.translationSeconds.max
const heapMegabytes = limits.translationBytes.max / 2 ** 20
/**
 * Limits the process's CPU time, disables core dumps, which would hold secrets, and makes it the OOM killer's first
 * choice.
 */
const confine = `ulimit -t ${cpuSeconds}; ulimit -c 0; echo 1000 > /proc/self/oom_score_adj; exec "$@"`

/**
 * Translates a model in a process of its own, so that no model can block skepd or use up its memory.
 * @throws {SwarmError} the refusal of the model; InvalidArgument if it exceeds a limit; or the reason of `signal`.
 */
function runTranslator(
  script: string,
  job: TranslationJob,
  respond: (question: TranslatorQuestion) => Promise<EngineResponse>,
  signal: AbortSignal,
): Promise<Translation> {
  const node = [process.execPath, `--max-old-space-size=${heapMegabytes}`, script]
  const child = spawn('/bin/sh', ['-c', confine, 'sh', ...node], {
    env: {},
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    serialization: 'advanced',
    signal,
  })
  let output = ''
  child.stderr?.on('data', (chunk: Buffer) => (output = (output + chunk.toString()).slice(-2000)))
  // A message gets lost only if the process has ended, and `close` reports that.
  const send = (message: TranslationJob | TranslatorResponse) => child.send(message, () => undefined)
  return new Promise<Translation>((resolve, reject) => {
    child.on('error', (error) => reject(signal.aborted ? signal.reason : error))
    child.once('spawn', () => send(job))
    child.on('message', (message: TranslatorMessage) => {
      if ('translation' in message) {
        resolve(message.translation)
      } else if ('refusal' in message) {
        const { refusal } = message
        reject(new SwarmError(refusal.code, refusal.message, refusal))
      } else {
        void respond(message.question)
          .catch(toErrorResponse)
          .then((response) => send({ ...response, id: message.id }))
      }
    })
    child.once('close', (_code, killedBy) => reject(explainExit(killedBy, output)))
  }).finally(() => child.kill())
}

/** Returns the error for a process that has ended without a result. @param output the end of its stderr. */
function explainExit(killedBy: NodeJS.Signals | null, output: string): SwarmError {
  if (killedBy === null || killedBy === 'SIGTERM')
    return new SwarmError('Internal', `the translation of the model ended early: ${killedBy ?? output}`)
  // Any other signal comes from one of the limits.
  return badRequest(
    `the model needs more time or memory than a manager has for it (at most ${cpuSeconds} s and ${heapMegabytes} MB): split the project into several stacks`,
  )
}

function toErrorResponse(error: unknown): EngineResponse {
  return { status: httpStatus(error), headers: {}, body: Buffer.from(errorText(error)) }
}
