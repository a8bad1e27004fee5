// Runs the `post_start` and `pre_stop` hooks of a task in its container.
// Behaviour: docker/compose 5.5 pkg/compose/hook.go.
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import Type, { type Static } from 'typebox'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { hookLabels, type ServiceHook, type HookKind } from '../../../model/labels/hooks.js'
import { readLabel } from '../../../model/labels/index.js'
import { Shape } from '../../../model/validation/shape.js'
import type { EngineApi } from '../../engine/api.js'
import { awaitExec, execInContainer } from '../../engine/exec.js'
import type { AssignedTask, TaskError } from '../interface.js'
import { hookError } from '../task-errors.js'
import { isNotFound, isUnavailable } from './engine-errors.js'
import type { FileStore } from './file-store.js'

const progressSchema = Type.Object({
  /** The number of hooks that have succeeded. */
  done: Type.Integer({ minimum: 0 }),
  /** The engine's ID for the run of the next hook, once that has started. */
  execId: Type.Optional(Type.String()),
})
const progressShape = new Shape(progressSchema)
type Progress = Static<typeof progressSchema>

const maxOutputLength = 1000
/** How often to ask for the end of a hook whose output is no longer attached. */
const resumePollMs = 250

interface HookHost {
  readonly env: Env
  readonly api: EngineApi
  readonly files: Pick<FileStore, 'createDirectory'>
}

/**
 * Runs one list of hooks in order, each once. The progress is in a file beside the task's secrets, so a restarted skepd
 * waits for the hook that runs, and repeats none.
 */
export class HookRunner {
  readonly #host: HookHost
  readonly #taskId: string
  readonly #kind: HookKind
  readonly #hooks: readonly ServiceHook[]
  #progress: Progress | undefined

  /** Returns undefined if the task has no such hooks. */
  static create(host: HookHost, task: AssignedTask, kind: HookKind): HookRunner | undefined {
    const hooks = readLabel(task.serviceAnnotations.labels, hookLabels[kind])
    return hooks && new HookRunner(host, task.id, kind, hooks)
  }

  private constructor(host: HookHost, taskId: string, kind: HookKind, hooks: readonly ServiceHook[]) {
    this.#host = host
    this.#taskId = taskId
    this.#kind = kind
    this.#hooks = hooks
  }

  /**
   * Runs the hooks that have not succeeded yet, up to the first that fails.
   * @param onProgress gets a message for the task's status before each hook.
   * @returns the error of the hook that has failed.
   * @throws the signal's reason, or the engine's error if it is down. The next call then continues.
   */
  async run(
    containerId: string,
    signal: AbortSignal,
    onProgress?: (message: string) => void,
  ): Promise<TaskError | undefined> {
    const { done } = (this.#progress ??= await this.#load())
    for (const [index, hook] of this.#hooks.entries()) {
      if (index < done) continue
      const name = `${this.#kind} hook ${index + 1}`
      onProgress?.(`running ${name}`)
      try {
        const { exitCode, output } =
          (await this.#resume(signal)) ?? (await this.#exec(containerId, hook, index, signal))
        if (exitCode !== 0) return hookError(`${name} exited with code ${exitCode}`, output)
      } catch (error) {
        if (signal.aborted || isUnavailable(error)) throw error
        return hookError(`${name} could not run`, errorText(error))
      }
      await this.#save({ done: index + 1 })
    }
    return undefined
  }

  async #exec(containerId: string, hook: ServiceHook, index: number, signal: AbortSignal) {
    const { env, api } = this.#host
    const process = {
      Cmd: hook.command,
      Env: Object.entries(hook.environment ?? {}).map(([name, value]) => `${name}=${value}`),
      User: hook.user ?? '',
      WorkingDir: hook.working_dir ?? '',
      Privileged: hook.privileged ?? false,
    }
    let output = ''
    const onOutput = (text: string) => {
      output = (output + text).slice(-maxOutputLength)
    }
    const onStart = (execId: string) => this.#save({ done: index, execId })
    const options = { signal, onStart, onOutput, onError: onOutput }
    const exitCode = await execInContainer(env, api, containerId, process, options)
    return { exitCode, output }
  }

  /** Waits for the hook that an earlier call has started. Undefined if there is none, or the engine has forgotten it. */
  async #resume(signal: AbortSignal) {
    const { env, api } = this.#host
    const execId = this.#progress?.execId
    if (execId === undefined) return undefined
    try {
      return { exitCode: await awaitExec(env, api, execId, signal, resumePollMs), output: '' }
    } catch (error) {
      if (isNotFound(error)) return undefined
      throw error
    }
  }

  async #load(): Promise<Progress> {
    try {
      return progressShape.parse(await readFile(await this.#getPath())) ?? { done: 0 }
    } catch {
      // No hook has started yet, or `#save` has failed and logged why.
      return { done: 0 }
    }
  }

  async #save(progress: Progress): Promise<void> {
    this.#progress = progress
    try {
      await writeFile(await this.#getPath(), JSON.stringify(progress))
    } catch (err) {
      const text = 'cannot record the progress of hooks; a restart of skepd may repeat them'
      this.#host.env.log.warn({ task: this.#taskId, err }, text)
    }
  }

  async #getPath(): Promise<string> {
    return join(await this.#host.files.createDirectory(this.#taskId), `${this.#kind}.json`)
  }
}
