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
 * The execs that this manager has created through calls to nodes. Each deployer has its own list, so that it cannot push
 * out those of others. `user` is the fingerprint of a deployer's key, or undefined for all administrators.
 */
export class RemoteExecs {
  readonly #byUser = new Map<string | undefined, Map<string, RemoteExec>>()

  /** A deployer finds only its own execs. An administrator finds all. */
  find(user: string | undefined, id: string): RemoteExec | undefined {
    const execs =
      user === undefined ? [...this.#byUser.values()].find((own) => own.has(id)) : this.#byUser.get(user)
    return execs?.get(id)
  }

  add(user: string | undefined, id: string, container: TaskContainer): void {
    const own = this.#byUser.get(user) ?? new Map<string, RemoteExec>()
    this.#byUser.set(user, own.set(id, { container }))
    if (own.size <= maxExecs) return
    for (const [oldest, { isOpen = false }] of own) if (!isOpen) return void own.delete(oldest)
  }
}

/** The options of an exec that give its process nothing that the container lacks, in lower case. */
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
export function confinedExecBody(user: string, body: unknown): string {
  if (typeof body !== 'object' || body === null) throw badRequest('invalid JSON: want an object')
  const options = Object.entries(body).filter(([, value]) => value !== false && value !== null)
  const [name] = options.find(([key]) => !harmlessExecOptions.has(key.toLowerCase())) ?? []
  if (name === undefined) return JSON.stringify(Object.fromEntries(options))
  throw new SwarmError('PermissionDenied', `${user} may not set ${name} of an exec: leave it out`)
}
