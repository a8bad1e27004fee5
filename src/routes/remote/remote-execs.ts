import { badRequest, SwarmError } from '../../model/errors.js'
import { maxExecs } from '../local-execs.js'
import type { TaskContainer } from '../task-container.js'

export interface RemoteExec {
  readonly container: TaskContainer
  /** True while the exec's output flows. Its client will then ask for the exit code. */
  isOpen?: boolean
  /** Why the exec's output broke off, if it did. */
  interruption?: string
}

/**
 * The execs that this manager has created through calls to nodes. Each deployer (a user with the role `deploy`) has its
 * own list, so that it cannot evict the execs of other users. `user` is the fingerprint of a deployer's key, or
 * undefined for all administrators.
 */
export class RemoteExecs {
  readonly #byUser = new Map<string | undefined, Map<string, RemoteExec>>()

  /** A deployer finds only its own execs. An administrator finds all. */
  find(user: string | undefined, id: string): RemoteExec | undefined {
    if (user !== undefined) return this.#byUser.get(user)?.get(id)
    for (const execs of this.#byUser.values()) {
      if (execs.has(id)) return execs.get(id)
    }
    return undefined
  }

  /** Records an exec. Above `maxExecs`, forgets the user's oldest exec that is not sending output. */
  add(user: string | undefined, id: string, container: TaskContainer): void {
    const execs = this.#byUser.get(user) ?? new Map<string, RemoteExec>()
    execs.set(id, { container })
    this.#byUser.set(user, execs)
    if (execs.size <= maxExecs) return
    for (const [oldId, { isOpen }] of execs) {
      if (isOpen) continue
      execs.delete(oldId)
      return
    }
  }
}

/**
 * The exec options that a deployer may set, in lower case. None gives the process more privileges than the container
 * has.
 */
const harmlessExecOptions = new Set(
  'attachstderr attachstdin attachstdout cmd consolesize container detach detachkeys env tty user workingdir'.split(
    ' ',
  ),
)

/**
 * Checks the JSON with which a deployer creates an exec. Returns it encoded again, so that the engine cannot read it
 * differently.
 * @throws {SwarmError} PermissionDenied; InvalidArgument.
 */
export function checkDeployerExec(user: string, body: unknown): string {
  if (typeof body !== 'object' || body === null) throw badRequest('invalid JSON: want an object')
  const options = Object.entries(body).filter(([, value]) => value !== false && value !== null)
  const [name] = options.find(([key]) => !harmlessExecOptions.has(key.toLowerCase())) ?? []
  if (name === undefined) return JSON.stringify(Object.fromEntries(options))
  throw new SwarmError('PermissionDenied', `${user} may not set ${name} of an exec: leave it out`)
}
