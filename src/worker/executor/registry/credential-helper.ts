import { execFile } from 'node:child_process'
import { homedir } from 'node:os'
import Type from 'typebox'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { Shape } from '../../../model/shape.js'
import type { RegistryLogin } from './credentials.js'

/** The timeout is long, because the credential helpers of cloud providers make network requests. */
const timeoutMs = 30_000
const maxReasonLength = 200

const ResponseSchema = Type.Object({ Username: Type.String(), Secret: Type.String() })
const responseShape = new Shape(ResponseSchema)

/**
 * Gets registry credentials from a Docker credential helper.
 * Behaviour: docker/docker-credential-helpers client/client.go.
 * @param name the helper's name, such as `ecr-login` for the program `docker-credential-ecr-login`.
 * @param server the registry as Docker's CLI names it, such as `localhost:5000`.
 * @returns undefined if the helper has no credentials for that registry.
 * @throws {Error} that names the program and the reason why it failed.
 */
export async function askCredentialHelper(
  env: Env,
  name: string,
  server: string,
): Promise<RegistryLogin | undefined> {
  const program = `docker-credential-${name}`
  const output = await withDeadline(env, timeoutMs, (signal) => run(program, server, signal))
  if (output === undefined) return undefined
  const response = responseShape.parse(output)
  if (response === undefined) throw new Error(`${program} answers with something else than credentials`)
  const { Username: username, Secret: secret } = response
  return username === '<token>' ? { identitytoken: secret } : { username, password: secret }
}

/** The helper's output, or undefined if it has no credentials. */
function run(program: string, input: string, signal: AbortSignal): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    // Helpers read their settings from the home directory, but a systemd service may have no `HOME`.
    const environment = { ...process.env, HOME: homedir() }
    const options = { signal, killSignal: 'SIGKILL', env: environment } as const
    const child = execFile(program, ['get'], options, (error, stdout) => {
      if (error === null) resolve(stdout)
      else if (stdout.includes('credentials not found')) resolve(undefined)
      else if (signal.aborted) reject(new Error(`${program} did not answer within ${timeoutMs / 1000} s`))
      else if (error.code === 'ENOENT') reject(new Error(`${program} is not in the PATH of skepd`))
      else reject(new Error(`${program} failed: ${reasonIn(stdout) ?? `exit code ${error.code}`}`))
    })
    // Ignore EPIPE: if the helper exits without reading its input, the callback above reports why.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
  })
}

/** Extracts a helper's error message. Never returns output that may be JSON, because it could contain credentials. */
function reasonIn(output: string): string | undefined {
  const [line = ''] = output.trim().split('\n')
  return line === '' || output.includes('{') ? undefined : line.slice(0, maxReasonLength)
}
