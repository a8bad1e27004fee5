import { StringDecoder } from 'node:string_decoder'
import Type from 'typebox'
import { readFrames } from '../../client/multiplexed.js'
import { createdShape } from '../../client/responses.js'
import { Budget } from '../../env/budget.js'
import { sleep, type Env } from '../../env/env.js'
import { Shape } from '../../model/validation/shape.js'
import type { EngineApi } from './api.js'

export interface CommandOptions {
  readonly signal: AbortSignal
  /** Called with each chunk of standard output. If it throws, `execInContainer` rejects with that error. */
  readonly onOutput?: (text: string) => void
  /** The same for standard error. */
  readonly onError?: (text: string) => void
  /** Gets the ID for `awaitExec`, once the command has started. */
  readonly onStart?: (execId: string) => Promise<void>
}

interface ExecProcess {
  readonly Cmd: readonly string[]
  readonly Env?: readonly string[]
  readonly User?: string
  readonly WorkingDir?: string
  readonly Privileged?: boolean
}

const execPollMs = 20
const execShape = new Shape(Type.Object({ Running: Type.Boolean(), ExitCode: Type.Unknown() }))
/** The rate limit for reading a command's output, so that a command that writes heavily cannot keep skepd busy. */
const outputBytes = { perSecond: 2 * 2 ** 20, burst: 2 ** 20 }
/**
 * Each frame of output counts as at least this many bytes in the rate limit, which also limits floods of tiny frames.
 */
const minFrameBytes = 256

/**
 * Runs a command in a container, like `docker exec`, and resolves with its exit code. If the signal aborts, the command
 * keeps running, because the engine has no call to end it.
 */
export async function execInContainer(
  env: Env,
  api: EngineApi,
  containerId: string,
  process: ExecProcess,
  { signal, onOutput, onError, onStart }: CommandOptions,
): Promise<number> {
  const json = { ...process, AttachStdout: true, AttachStderr: true }
  const { Id } = await api.read(createdShape, 'POST', `/containers/${containerId}/exec`, { json, signal })
  const { body } = await api.open('POST', `/exec/${Id}/start`, {
    json: { Detach: false, Tty: false },
    signal,
  })
  await onStart?.(Id)
  const budget = new Budget(env, outputBytes)
  const stdout = new StringDecoder()
  const stderr = new StringDecoder()
  for await (const frames of readFrames(body)) {
    for (const { stream, data } of frames) {
      if (stream === 1) onOutput?.(stdout.write(data))
      else onError?.(stderr.write(data))
      budget.spend(Math.max(data.length, minFrameBytes))
    }
    if (budget.waitMs > 0) await sleep(env, budget.waitMs, signal)
  }
  return awaitExec(env, api, Id, signal)
}

/**
 * Polls until a command has ended, and resolves with its exit code.
 * @throws {SwarmError} NotFound if the engine has forgotten the command, which it does some minutes after the end.
 */
export async function awaitExec(
  env: Env,
  api: EngineApi,
  execId: string,
  signal: AbortSignal,
  pollMs = execPollMs,
): Promise<number> {
  for (;;) {
    const { Running, ExitCode } = await api.read(execShape, 'GET', `/exec/${execId}/json`, { signal })
    if (!Running) return typeof ExitCode === 'number' ? ExitCode : -1
    await sleep(env, pollMs, signal)
  }
}
