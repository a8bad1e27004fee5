import { badRequest, SwarmError } from '../../model/errors.js'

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
