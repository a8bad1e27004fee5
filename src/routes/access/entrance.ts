import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import type { Env } from '../../env/env.js'
import { socketOf } from '../../env/paced-socket.js'
import { localCallerName, type ApiCaller } from '../../model/access.js'
import { errorText, SwarmError } from '../../model/errors.js'
import type { AuditEntry } from '../../store/audit.js'
import type { SwarmBackend } from '../backend.js'
import { OpenRequests } from './open-requests.js'
import { RequestAccess } from './request-access.js'
import { mayCall, roleFor } from './roles.js'

/** The caller of each connection. A listener enters it before it passes the connection to the HTTP server. */
export type Callers = WeakMap<Duplex, ApiCaller>

const inProcess: ApiCaller = { name: localCallerName, from: 'this process' }

/** Requests that change nothing, although they are not a GET, and those that continue a recorded exec. */
const unrecorded = /^(GET|HEAD|OPTIONS) |^POST \/exec\/|^POST \/(auth|containers\/[^/]+\/(wait|resize))$/

/** Every request and every upgrade passes here first. It learns who calls, and whether that role may. */
export class Entrance {
  readonly #env: Env
  readonly #swarm: SwarmBackend
  readonly #callers: Callers | undefined
  readonly #open: OpenRequests

  /** @param callers if omitted, every client is an administrator. */
  constructor(env: Env, swarm: SwarmBackend, callers: Callers | undefined) {
    this.#env = env
    this.#swarm = swarm
    this.#callers = callers
    this.#open = new OpenRequests(env, swarm)
  }

  /**
   * Admits a request. An administrator of the host passes at once, so that it needs no quorum.
   * @param operation as in `roles.ts`.
   * @param response undefined for an upgrade. If that is refused, serve it as a plain request, which gets the record.
   * @throws {SwarmError} Unauthenticated; PermissionDenied; the errors of `SwarmBackend.manager`.
   */
  enter(
    request: IncomingMessage,
    operation: string,
    response?: ServerResponse,
  ): RequestAccess | Promise<RequestAccess> {
    const caller = this.#callers === undefined ? inProcess : this.#callers.get(socketOf(request))
    if (caller === undefined) throw new SwarmError('Unauthenticated', 'this connection has no caller')
    if (caller.fingerprint !== undefined) return this.#enterAsUser(caller, request, operation, response)
    return this.#recorded(new RequestAccess(this.#swarm, caller), request, response)
  }

  /** Lets a connection in memory act for the caller of a request. */
  lend({ caller }: RequestAccess, socket: Duplex): void {
    this.#callers?.set(socket, caller)
  }

  async #enterAsUser(
    caller: ApiCaller,
    request: IncomingMessage,
    operation: string,
    response: ServerResponse | undefined,
  ): Promise<RequestAccess> {
    const manager = await this.#swarm.manager()
    try {
      const access = new RequestAccess(this.#swarm, caller, manager)
      const role = access.restriction?.user.role ?? 'admin'
      if (!mayCall(role, operation)) {
        const text = `${caller.name} may not call ${actionOf(request)}: that needs the role ${roleFor(operation)}, not ${role}`
        throw new SwarmError('PermissionDenied', text)
      }
      this.#open.add({ access, socket: request.socket, response })
      return role === 'admin' ? this.#recorded(access, request, response) : access
    } catch (error) {
      if (response !== undefined)
        await manager.access.noteRefusal(caller, { action: actionOf(request) }, error)
      throw error
    }
  }

  /** Records an administrator's change that is not a write of `Control`, such as a call to the engine, when it ends. */
  #recorded(access: RequestAccess, request: IncomingMessage, response?: ServerResponse): RequestAccess {
    if (request.method === 'GET') return access
    const action = actionOf(request)
    if (unrecorded.test(action)) return access
    if (response === undefined) this.#note(access.caller, { action, result: 'ok' })
    response?.once('close', () => {
      const { headersSent, statusCode } = response
      const failure = headersSent ? `failed: status ${statusCode}` : 'failed: the client hung up'
      const result = headersSent && statusCode < 400 ? 'ok' : failure
      if (!access.usesControl) this.#note(access.caller, { action, result })
    })
    return access
  }

  /** A worker, and a manager without a quorum, can only log the record. */
  #note(caller: ApiCaller, entry: AuditEntry): void {
    const line = { user: caller.name, from: caller.from, ...entry }
    const noted = this.#swarm.localManager()?.access.note(caller, entry)
    if (noted === undefined) this.#env.log.info(line, 'audit')
    noted?.catch((error: unknown) => this.#env.log.info({ ...line, notStored: errorText(error) }, 'audit'))
  }
}

/** Leaves out the query, which may have secrets, such as the arguments of a build. */
function actionOf({ method, url = '' }: IncomingMessage): string {
  return `${method} ${url.replace(/^\/v[\d.]+|\?.*/gs, '')}`
}
