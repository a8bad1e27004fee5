// The entry point of the database thread. `DatabaseThread` talks to it with the messages in `messages.ts`.
import { MessageChannel, parentPort, Worker, workerData, type MessagePort } from 'node:worker_threads'
import { silentLog } from '../log.js'
import { spendReserve, type ReserveClaim } from '../reserve.js'
import { systemEnv } from '../system.js'
import { DatabaseConnection, toFailure } from './connection.js'
import { decodeGroup, type DatabaseReply, type DatabaseRequest } from './messages.js'

/** About 4 MB of write-ahead log between checkpoints. */
const checkpointPages = 1000

/**
 * Background checkpoints never catch up while commits keep coming, so SQLite's write-ahead log would keep growing.
 * After this many checkpoints, the writer thread runs one itself. That copies the last pages and resets the log.
 */
const checkpointsPerReset = 8

const pageBytes = 4096

/** The checkpoint thread stops after it has been idle for this long. */
const checkpointerRestMs = 2000

const env = systemEnv(silentLog)

interface WorkerStart {
  readonly path: string
  readonly schema: readonly string[]
  readonly reserve: ReserveClaim | undefined
}

/** Runs SQLite checkpoints in a background thread. The thread uses 10 MB of memory, so it is stopped when idle. */
class Checkpointer {
  readonly #path: string
  readonly #onFailure: (error: unknown) => void
  #worker: Worker | undefined
  #port: MessagePort | undefined
  #busy = false
  #cancelRest: () => void = () => undefined
  /** Resolves when all stopping threads have exited. */
  #stopped: Promise<unknown> = Promise.resolve()

  constructor(path: string, onFailure: (error: unknown) => void) {
    this.#path = path
    this.#onFailure = onFailure
  }

  get busy(): boolean {
    return this.#busy
  }

  run(): void {
    if (this.#busy) return
    this.#busy = true
    this.#cancelRest()
    const port = this.#start()
    port.postMessage('checkpoint')
  }

  async stop(): Promise<void> {
    this.#cancelRest()
    const worker = this.#worker
    if (worker !== undefined) {
      const exited = new Promise((resolve) => worker.once('exit', resolve))
      this.#stopped = Promise.all([this.#stopped, exited]).then(() => undefined)
    }
    this.#port?.postMessage('stop')
    this.#worker = undefined
    this.#port = undefined
    await this.#stopped
  }

  #start(): MessagePort {
    if (this.#port !== undefined) return this.#port
    const { port1, port2 } = new MessageChannel()
    const worker = new Worker(new URL('./checkpoint-worker.js', import.meta.url), {
      workerData: { path: this.#path, port: port2 },
      transferList: [port2],
    })
    port1.on('message', (message: { failure?: { code: string; message: string } }) => {
      this.#busy = false
      if (this.#worker === worker) this.#cancelRest = env.after(checkpointerRestMs, () => void this.stop())
      if (message.failure !== undefined) this.#onFailure(message.failure)
    })
    worker.on('error', (error) => {
      this.#onFailure(error)
      if (this.#worker !== worker) return
      this.#busy = false
      this.#worker = undefined
      this.#port = undefined
    })
    worker.unref()
    port1.unref()
    this.#worker = worker
    this.#port = port1
    return port1
  }
}

function main(): void {
  if (parentPort === null) throw new Error('the database thread runs only as a worker')
  const port = parentPort
  const reply = (message: DatabaseReply) => port.postMessage(message)
  const { path, schema, reserve } = workerData as WorkerStart

  let connection: DatabaseConnection
  try {
    connection = DatabaseConnection.open(path, schema, () => reserve !== undefined && spendReserve(reserve))
  } catch (error) {
    reply({ kind: 'openFailed', failure: toFailure(error) })
    port.close()
    return
  }
  const checkpointFailed = (error: unknown) => reply({ kind: 'checkpointFailed', failure: toFailure(error) })
  const checkpointer = new Checkpointer(path, checkpointFailed)
  let pages = 0
  let pagesSinceReset = 0

  /** Estimates the write-ahead log's growth (a page per operation, plus blobs), and checkpoints when due. */
  const afterCommit = (opCount: number, blobBytes: number) => {
    const added = opCount + Math.ceil(blobBytes / pageBytes)
    pages += added
    pagesSinceReset += added
    const isOverdue = pagesSinceReset >= checkpointPages * checkpointsPerReset
    if (pages < checkpointPages || (checkpointer.busy && !isOverdue)) return
    pages = 0
    if (!isOverdue) {
      checkpointer.run()
      return
    }
    pagesSinceReset = 0
    try {
      // The checkpoint is overdue. If the checkpoint thread is still busy (starved of CPU, for example), wait for it.
      if (checkpointer.busy) connection.finishCheckpoint()
      else connection.checkpoint()
    } catch (error) {
      checkpointFailed(error)
    }
  }

  port.on('message', (request: DatabaseRequest) => {
    switch (request.kind) {
      case 'write': {
        const failures = connection.commit(decodeGroup(request.group))
        reply({ kind: 'written', id: request.id, failures })
        afterCommit(request.group.ops.length / 2, request.group.blobs.byteLength)
        return
      }
      case 'read':
        try {
          reply({ kind: 'rows', id: request.id, rows: connection.read(request.op) })
        } catch (error) {
          reply({ kind: 'readFailed', id: request.id, failure: toFailure(error) })
        }
        return
      case 'close':
        void checkpointer.stop().then(() => {
          connection.close()
          reply({ kind: 'closed', id: request.id })
          port.close()
        })
        return
      default:
        request satisfies never
    }
  })
  reply({ kind: 'opened' })
}

main()
