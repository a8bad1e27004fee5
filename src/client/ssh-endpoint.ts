import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Duplex, PassThrough } from 'node:stream'
import { Type } from 'typebox'
import { Shape } from '../model/shape.js'
import { DockerClient } from './client.js'
import { connectTimeoutMs, DaemonConnection, type DaemonEndpoint } from './connection.js'
import { sshArguments } from './ssh.js'

/** A manager that a context knows. */
export interface KnownManager {
  readonly nodeId: string
  /** Starts with `ssh://`. */
  readonly url: string
}

/** The exit code of `ssh` if it cannot log in, or loses its connection. */
const sshFailure = 255
/** By default, sshd allows ten sessions in one login. The others are left for streams and for the docker CLI. */
const requestsAtOnce = 5
/** A response that lasts longer is a stream, for which no request waits. */
const longestResponseMs = 1000

/** The part of `GET /info` that says which node a daemon is. */
export const nodeInfoShape = new Shape(
  Type.Object({ Swarm: Type.Object({ NodeID: Type.String(), ControlAvailable: Type.Boolean() }) }),
)

/** A daemon behind `ssh`. If it does not respond, another manager takes its place. No request is ever sent twice. */
export class SshEndpoint implements DaemonEndpoint {
  readonly options = { createConnection: (): Duplex => this.#connect() }
  readonly #ownUrl: string
  readonly #others: readonly KnownManager[]
  readonly #requests = new Set<Promise<unknown>>()
  #url: string
  #login: Promise<string> | undefined

  constructor(url: string, managers: readonly KnownManager[] = []) {
    this.#ownUrl = this.#url = url
    this.#others = managers.filter((manager) => manager.url !== url)
  }

  /** The daemon that gets the requests now. */
  get url(): string {
    return this.#url
  }

  #connect(): Duplex {
    const [writable, readable] = [new PassThrough(), new PassThrough()]
    const connection = Duplex.from({ writable, readable })
    const start = async () => {
      // Sessions that start before the first login has finished would each log in.
      this.#url = await (this.#login ??= this.#choose())
      while (this.#requests.size >= requestsAtOnce) await Promise.race(this.#requests)
      if (connection.destroyed) return
      const { session, stream } = dial(this.#url)
      const checkAnswer = () => {
        // The host may have died, so the next request chooses again.
        if (!stream.readableDidRead) this.#login = undefined
      }
      stream.once('end', checkAnswer).once('error', checkAnswer)
      stream.on('error', (error) => connection.destroy(error))
      writable.pipe(stream).pipe(readable)
      connection.once('close', () => stream.destroy())
      const request = new Promise((resolve) => {
        session.once('close', resolve)
        stream.once('data', () => setTimeout(resolve, longestResponseMs).unref())
      })
      this.#requests.add(request)
      await request
      this.#requests.delete(request)
    }
    start().catch((error: Error) => {
      this.#login = undefined
      connection.destroy(error)
    })
    return connection
  }

  /** Logs in to the first host that serves, and returns its URL. */
  async #choose(): Promise<string> {
    const isLoggedIn = await logIn(this.#ownUrl)
    if (isLoggedIn && (this.#others.length === 0 || (await responds(this.#ownUrl)))) return this.#ownUrl
    for (const { url, nodeId } of this.#others) {
      console.error(`! ${this.#ownUrl} does not respond; trying the manager ${url}`)
      if ((await logIn(url)) && (await responds(url, nodeId))) return url
    }
    if (!isLoggedIn) throw new Error('ssh cannot log in')
    return this.#ownUrl
  }
}

/** The messages and questions of `ssh` go to the terminal. */
async function logIn(url: string): Promise<boolean> {
  const child = spawn('ssh', [...sshArguments(url), 'true'], { stdio: ['ignore', 'ignore', 'inherit'] })
  await once(child, 'exit')
  return child.exitCode !== sshFailure
}

/** @param nodeId if given, the daemon must still be this manager. Its host may have joined another swarm. */
async function responds(url: string, nodeId?: string): Promise<boolean> {
  const endpoint = { url, options: { createConnection: () => dial(url).stream } }
  const api = new DockerClient(new DaemonConnection(endpoint, (cause) => cause))
  const options = { signal: AbortSignal.timeout(connectTimeoutMs) }
  const answer =
    nodeId === undefined
      ? api.send('GET', '/_ping', options).then(() => true)
      : api
          .read(nodeInfoShape, 'GET', '/info', options)
          .then(({ Swarm }) => Swarm.ControlAvailable && Swarm.NodeID === nodeId)
  return answer.catch(() => false)
}

/** Starts a session whose input and output lead to the daemon. */
function dial(url: string) {
  const { pathname } = new URL(url)
  const host = pathname.length > 1 ? [`--host=unix://${pathname}`] : []
  const session = spawn('ssh', [...sshArguments(url), 'docker', ...host, 'system', 'dial-stdio'])
  // A shared login keeps the files of its sessions. On a dead host, it would keep ours open after this command's end.
  session.stderr.on('data', (chunk: Buffer) => process.stderr.write(chunk.toString().replaceAll('\r', '')))
  const stream = Duplex.from({ readable: session.stdout, writable: session.stdin })
  session.once('error', (error) => stream.destroy(error))
  stream.once('close', () => {
    // sshd counts a session until it has ended there, so give it time.
    setTimeout(() => {
      session.kill()
      session.stderr.destroy()
    }, longestResponseMs).unref()
  })
  return { session, stream }
}
