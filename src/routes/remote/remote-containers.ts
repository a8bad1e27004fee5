import { STATUS_CODES, type IncomingMessage } from 'node:http'
import { PassThrough, type Duplex, type Readable, type Writable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import { Type } from 'typebox'
import type { EngineResponse } from '../../client/transport.js'
import { anySignal } from '../../env/any-signal.js'
import { tryOr } from '../../env/expected-errors.js'
import { closeWhenGone, onHalfClose } from '../../env/half-close.js'
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { readAtMost } from '../../env/read-at-most.js'
import { errorText, hasCode, SwarmError } from '../../model/errors.js'
import { struct, texts } from '../../model/spec/schema.js'
import { parseJsonInput } from '../../model/text/json.js'
import { parseForEngine } from '../decode/engine-body.js'
import { stackLabel } from '../../model/stacks/stack.js'
import { mustAllowRemoteAccess } from './remote-access.js'
import { taskName } from '../../model/objects.js'
import { isInteractive } from '../../model/services/one-off.js'
import { Shape } from '../../model/validation/shape.js'
import { engineCalls, pathStatHeader, type RelayedRequest } from '../../wire/calls/engine-call.js'
import { jsonWeight } from '../../wire/index.js'
import { megabytes, type CallOptions } from '../../wire/rpc/index.js'
import { bodyOfUpgrade, refusedUpgrade } from '../../client/upgrade-request.js'
import type { RequestAccess } from '../access/request-access.js'
import type { SwarmBackend } from '../backend.js'
import { readBody } from '../http/body.js'
import { parseBody, relay, takeOver } from '../http/engine.js'
import { getCloseSignal } from '../http/stream.js'
import { checkExecVolumes } from './exec-volumes.js'
import { checkDeployerExec, RemoteExecs, type RemoteExec } from './remote-execs.js'
import { findTaskContainer, type TaskContainer } from '../task-container.js'

/** A request for a container on another node. */
export interface RemoteCall {
  readonly access: RequestAccess
  readonly container: TaskContainer
  readonly verb: string
  /** The request path for that node's engine, without the version prefix. */
  readonly path: string
  /** The exec that the request names, if any. */
  readonly exec?: RemoteExec
}

const containerPath = /^\/containers\/([^/?]+)\/([a-z]+)(\?.*)?$/
const execPath = /^\/exec\/([0-9a-f]+)\/([a-z]+)(\?.*)?$/
const containerVerbs: Readonly<Record<string, readonly string[]>> = {
  GET: ['json', 'logs', 'top', 'stats', 'changes', 'archive'],
  HEAD: ['archive'],
  PUT: ['archive'],
  POST: ['exec', 'attach', 'resize', 'wait', 'kill'],
}
const maxRequestBytes = megabytes
/** The limits of a response that this manager reads itself. They suffice for a container with the largest spec. */
const maxResponseBytes = 2 * megabytes
const responseTimeoutMs = 30_000
const createdExecShape = new Shape(Type.Object({ Id: Type.String({ pattern: '^[0-9a-f]{1,128}$' }) }))

/**
 * Gives a manager's API access to task containers on other nodes. It forwards each request to the container's node,
 * which passes it to its engine. A deployer is a user with the role `deploy`, who may reach only the containers of its
 * own stacks.
 */
export class RemoteContainers {
  readonly #env: Env
  readonly #swarm: SwarmBackend
  readonly #execs = new RemoteExecs()

  constructor(env: Env, swarm: SwarmBackend) {
    this.#env = env
    this.#swarm = swarm
  }

  /**
   * Works out whether a request targets a container on another node, and returns undefined if it does not. Sets
   * `access.attempt` if the container belongs to a task, also on this node.
   * A deployer's requests go through this class even for a container on this node, so that they are always checked.
   * @param path the request path without the API version prefix.
   * @throws {SwarmError} NotFound if a deployer names another stack's container, or an exec that it has not created.
   */
  find(access: RequestAccess, method: string, path: string): RemoteCall | undefined {
    const { restriction } = access
    const absent = (text: string) => {
      if (restriction !== undefined) throw new SwarmError('NotFound', text)
      return undefined
    }
    const [, execId, execVerb = ''] = execPath.exec(path) ?? []
    if (execId !== undefined) {
      const exec = this.#execs.find(restriction?.user.fingerprint, execId)
      if (exec === undefined) return absent(`No such exec instance: ${execId}`)
      return { access, container: exec.container, verb: execVerb, path, exec }
    }
    const [, reference = '', verb = '', query = ''] = containerPath.exec(path) ?? []
    const view = containerVerbs[method]?.includes(verb) === true ? access.localManager()?.view : undefined
    const container = view && findTaskContainer(view, decode(reference))
    if (container === undefined) return absent(`No such container: ${reference}`)
    const { task } = container
    const stack = task.serviceAnnotations.labels[stackLabel]
    const action = `${verb === 'json' ? 'inspect' : verb} ${taskName(task)}`
    // For `docker cp`, leave the audit text to `describeRequest`, which words it better.
    if (verb !== 'archive') access.attempt = { action, ...(stack !== undefined && { stack }) }
    // An attach to the task of `skep run` must go through the agent even on this node, because that task starts only
    // once its client has attached.
    const needsAgent = restriction !== undefined || (verb === 'attach' && isInteractive(task))
    if (!needsAgent && container.nodeId === this.#swarm.status().nodeId) return undefined
    return { access, container, verb, path: `/containers/${container.containerId}/${verb}${query}` }
  }

  /** @throws {SwarmError} PermissionDenied if the swarm has disabled access to remote containers, or a deployer may not enter this one. */
  async mustBeAllowed({ access, container, verb, exec }: RemoteCall): Promise<void> {
    const view = this.#swarm.localManager()?.view
    if (view !== undefined) mustAllowRemoteAccess(view)
    if (exec === undefined && (verb === 'attach' || verb === 'resize'))
      await this.#mustAllowExec(access, container)
  }

  async #mustAllowExec(
    access: RemoteCall['access'],
    { task, nodeId }: RemoteCall['container'],
  ): Promise<void> {
    if (access.restriction === undefined) return
    access.restriction.mustAllowExec(task)
    await checkExecVolumes(access, task, nodeId)
  }

  /**
   * Forwards a request, whose body must still be unread, to the container's node and relays the response.
   * @throws {SwarmError} only before the response has started.
   */
  async forward(call: RemoteCall, reply: FastifyReply): Promise<void> {
    // The docker CLI mistakes the end of the connection for the end of the process, and a missing exit code for 0.
    if (call.verb === 'json' && call.exec?.interruption !== undefined)
      throw new SwarmError(
        'Unavailable',
        `the exec lost its connection to node ${call.container.nodeId}, so its output may be incomplete: ${call.exec.interruption}`,
      )
    if (call.verb === 'exec') {
      const response = await this.fetch(call, reply)
      if (response.status === 201) this.#remember(parseBody(response), call)
      await relay(reply, response)
      return
    }
    const { reply: head, output } = await this.#send(call, reply)
    takeOver(reply)
    const { raw } = reply
    if (head.mediaType !== undefined) raw.setHeader('Content-Type', head.mediaType)
    if (head.pathStat !== undefined) raw.setHeader(pathStatHeader, head.pathStat)
    raw.setHeader('X-Content-Type-Options', 'nosniff')
    if (isProcess(call.verb)) {
      // Without an upgrade, Docker sends the raw stream of a process until it closes the connection.
      raw.removeHeader('Transfer-Encoding')
      raw.shouldKeepAlive = false
    }
    raw.writeHead(head.status).flushHeaders()
    relayOutput(call, output, raw)
  }

  /**
   * Like `forward`, but returns the complete response. Its body is cheap to parse as JSON.
   * @throws {SwarmError} PermissionDenied; Unavailable.
   */
  async fetch(call: RemoteCall, reply: FastifyReply): Promise<EngineResponse> {
    return withDeadline(this.#env, responseTimeoutMs, async (deadline) => {
      const { reply: head, output } = await this.#send(call, reply, deadline)
      const body = await readResponse(output).catch((error: unknown) => {
        throw unreachable(call, error)
      })
      return { status: head.status, headers: { 'content-type': head.mediaType ?? 'text/plain' }, body }
    })
  }

  /** Forwards a request that hijacks the connection. The caller must call `mustBeAllowed` first. Never rejects. */
  async upgrade(
    call: RemoteCall,
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    apiVersion: string,
  ): Promise<void> {
    try {
      const signal = getCloseSignal(socket)
      closeWhenGone(this.#env, request)
      const { body, rest } = await bodyOfUpgrade(request, socket, head)
      // The call destroys its input when it ends, while the socket may still have output to send.
      const input = new PassThrough()
      input.write(rest)
      socket.pipe(input)
      const relayed = { apiVersion, body: body.toString(), isUpgrade: true }
      const { reply, output } = await this.#open(call, request, relayed, { signal, input })
      socket.write(responseHead(reply.status, reply.mediaType))
      relayOutput(call, output, socket)
    } catch (error) {
      const status = hasCode(error, 'PermissionDenied') ? '403 Forbidden' : '503 Service Unavailable'
      socket.end(refusedUpgrade(status, errorText(error)))
    }
    // Discard the client's remaining input. Otherwise, we would never see it close the connection.
    socket.once('finish', () => socket.unpipe().resume())
  }

  async #send(call: RemoteCall, { request, raw }: FastifyReply, ...deadline: AbortSignal[]) {
    await call.access.check(() => this.mustBeAllowed(call))
    if (isFollowed(call.verb)) onHalfClose(raw, () => raw.destroy())
    else if (isProcess(call.verb)) closeWhenGone(this.#env, request.raw)
    const { signal } = anySignal([getCloseSignal(raw), ...deadline])
    const { values } = call.access.bodyBound ?? {}
    const body =
      request.method === 'POST' ? await readBody(this.#env, request.raw, maxRequestBytes, values) : ''
    const json = call.verb === 'exec' ? await this.#admitExec(call, body.toString()) : body.toString()
    const relayed = { apiVersion: request.apiVersion, body: json, isUpgrade: false }
    const options = { signal, ...(request.method === 'PUT' && { input: getInput(request.raw) }) }
    const opened = await this.#open(call, request.raw, relayed, options)
    if (opened.reply.status !== 101) return opened
    opened.output.destroy()
    throw unreachable(call, new Error('it switched protocols unasked'))
  }

  /**
   * Checks a deployer's exec, and writes its audit record, before the exec is created. Returns the JSON for the engine.
   */
  async #admitExec({ access, container }: RemoteCall, json: string): Promise<string> {
    const { caller, attempt, restriction } = access
    if (restriction === undefined) return json
    const confined = await access.check(async () => {
      await this.#mustAllowExec(access, container)
      return checkDeployerExec(caller.name, parseJsonInput(json))
    })
    const manager = await this.#swarm.manager()
    await manager.access.note(caller, { action: 'exec', ...attempt, result: 'ok' })
    return confined
  }

  /** Calls the container's node. Each exec, attach, copy and signal is logged for audit, here and on that node. */
  async #open(
    call: RemoteCall,
    request: IncomingMessage,
    relayed: Omit<RelayedRequest, 'method' | 'path'>,
    options: CallOptions,
  ) {
    const { container, verb, path } = call
    let purpose = ''
    if (['exec', 'attach', 'archive', 'kill'].includes(verb)) {
      const client = `${call.access.caller.name} (${call.access.caller.from})`
      const command = verb === 'exec' ? parseCommand(relayed.body) : ''
      this.#env.log.info(
        { client, node: container.nodeId, task: container.task.id, command },
        `${verb} on another node`,
      )
      purpose = `${verb} by ${client}: ${command}`
    }
    try {
      const callee = call.access.getCallee(container.nodeId)
      const engineRequest = { ...relayed, method: request.method ?? 'GET', path }
      return await callee.open(chooseEngineCall(verb), engineRequest, { ...options, purpose })
    } catch (error) {
      if (hasCode(error, 'FailedPrecondition')) throw new SwarmError('PermissionDenied', error.message)
      throw unreachable(call, error)
    }
  }

  #remember(created: unknown, { container, access }: RemoteCall): void {
    // A node must not take over the exec of another node.
    if (!createdExecShape.validate(created) || this.#execs.find(undefined, created.Id) !== undefined)
      throw new SwarmError('Unavailable', `node ${container.nodeId} returned an invalid exec ID`)
    this.#execs.add(access.restriction?.user.fingerprint, created.Id, container)
  }
}

const isFollowed = (verb: string) => verb === 'logs' || verb === 'stats' || verb === 'wait'
const isProcess = (verb: string) => verb === 'attach' || verb === 'start'

function chooseEngineCall(verb: string) {
  if (isFollowed(verb)) return engineCalls.follow
  if (isProcess(verb)) return engineCalls.attach
  return verb === 'archive' ? engineCalls.copy : engineCalls.request
}

/**
 * Wraps the request's body for a call to a node. A call destroys its input when it ends, but the client must still get
 * the response. So the request itself stays open, and the rest of its body is discarded.
 */
function getInput(request: IncomingMessage): Readable {
  return request.pipe(new PassThrough()).once('close', () => request.resume())
}

function unreachable({ container: { containerId, nodeId } }: RemoteCall, cause: unknown): SwarmError {
  const text = `container ${containerId.slice(0, 12)} is on node ${nodeId}, whose engine cannot be reached`
  return new SwarmError('Unavailable', `${text}: ${errorText(cause)}`, { cause })
}

/** Sends a node's output to the client. If the output breaks off, closes the client's connection. */
function relayOutput({ exec, verb }: RemoteCall, output: Readable, client: Writable): void {
  if (exec !== undefined && verb === 'start') {
    exec.isOpen = true
    output.once('close', () => (exec.isOpen = false))
  }
  output.pipe(client)
  output.once('error', (error) => {
    // A client that has hung up knows that it lacks output, and may still wait for the exit code.
    if (exec !== undefined && verb === 'start' && !client.destroyed) exec.interruption = errorText(error)
    client.destroy()
  })
}

async function readResponse(output: Readable): Promise<Buffer> {
  const body = await readAtMost(output, maxResponseBytes)
  if (body === undefined) throw new Error('its response is too large')
  if (jsonWeight(body.toString()) === Infinity) throw new Error('its response has too many values')
  return body
}

/** Returns the head of the response to an upgrade request, as dockerd writes it. */
function responseHead(status: number, mediaType = 'application/vnd.docker.raw-stream'): string {
  const isUpgrade = status === 101
  const reason = isUpgrade ? 'UPGRADED' : (STATUS_CODES[status] ?? '')
  const connection = isUpgrade ? 'Upgrade\r\nUpgrade: tcp' : 'close'
  return `HTTP/1.1 ${status} ${reason}\r\nContent-Type: ${mediaType}\r\nConnection: ${connection}\r\n\r\n`
}

/** Decodes a URL-encoded container reference. A malformed one matches nothing, so the local engine reports the error. */
function decode(reference: string): string {
  return tryOr('', () => decodeURIComponent(reference))
}

const ExecCommandSchema = struct('ExecCommand', { Cmd: texts() }, 'The part of an exec that is logged.')

/** Returns the command in the JSON of an exec. */
function parseCommand(json: string): string {
  const { Cmd: command } = parseForEngine<{ Cmd: unknown }>(ExecCommandSchema, json)
  return Array.isArray(command) ? command.join(' ') : ''
}
