import { fork, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import type { Site } from '../cluster/cluster.js'
import { childrenOf, endProcess } from '../cluster/daemon-process.js'

/** Functions that a process offers to the test that started it. */
export type Calls = Readonly<Record<string, (...args: never[]) => unknown>>

interface CallResult {
  readonly id: number
  readonly value?: unknown
  readonly error?: string
}

/** A helper process, usually in another namespace, whose functions a test calls over Node's IPC channel. */
export class CallProcess<C extends Calls> {
  readonly #child: ChildProcess
  readonly #waiting = new Map<number, { resolve: (value: never) => void; reject: (error: Error) => void }>()
  #lastId = 0

  /** @param module a file that calls `serveCalls`. */
  constructor(wrap: NonNullable<Site['wrap']>, module: string, ...args: readonly string[]) {
    const [program, before] = wrap(process.execPath)
    this.#child = fork(module, args, {
      execPath: program,
      execArgv: [...before],
      serialization: 'advanced',
    })
    this.#child.on('message', (response) => this.#settle(response as CallResult))
    this.#child.on('exit', () => {
      for (const { reject } of this.#waiting.values()) reject(new Error('the process has ended'))
    })
  }

  /** The process that `wrap` starts. */
  get pid(): number {
    const { pid } = this.#child
    if (pid === undefined) throw new Error('the process did not start')
    return pid
  }

  call<K extends keyof C & string>(name: K, ...args: Parameters<C[K]>): Promise<Awaited<ReturnType<C[K]>>> {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId
      this.#waiting.set(id, { resolve, reject })
      this.#child.send({ id, name, args }, (error) => error && reject(error))
    })
  }

  async kill(): Promise<void> {
    const { pid, exitCode, signalCode } = this.#child
    if (pid === undefined || exitCode !== null || signalCode !== null) return
    const ended = once(this.#child, 'exit')
    // `nsenter --pid` stays the parent of what it runs, and ends with it.
    const [inner] = childrenOf(pid)
    if (inner === undefined) this.#child.kill('SIGKILL')
    else endProcess(inner, 'SIGKILL')
    await ended
  }

  #settle({ id, value, error }: CallResult): void {
    const waiting = this.#waiting.get(id)
    this.#waiting.delete(id)
    if (error === undefined) waiting?.resolve(value as never)
    else waiting?.reject(new Error(error))
  }
}

/** Serves the test's calls until the test ends. */
export function serveCalls(calls: Calls): void {
  process.on('message', (message) => {
    const { id, name, args } = message as { id: number; name: string; args: never[] }
    const call = async () => calls[name]?.(...args)
    call().then(
      (value) => process.send?.({ id, value }),
      (error: unknown) =>
        process.send?.({ id, error: error instanceof Error ? error.message : String(error) }),
    )
  })
  process.on('disconnect', () => process.exit())
}
