import { execFile } from 'node:child_process'
import { homedir } from 'node:os'
import Type from 'typebox'
import Value from 'typebox/value'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import type { RegistryLogin } from './credentials.js'

/** Those of clouds ask a server or two. */
const timeoutMs = 30_000
const maxReasonLength = 200

const ResponseSchema = Type.Object({ Username: Type.String(), Secret: Type.String() })

/**
 * Asks a credential helper of Docker's CLI.
 * @param name `ecr-login` for the program `docker-credential-ecr-login`.
 * @param server as the CLI names a registry to helpers: `localhost:5000`.
 * @returns undefined where it knows none.
 * @throws {Error} that names the program, and says why it did not answer.
 * Behaviour: docker/docker-credential-helpers client/client.go.
 */
export async function askCredentialHelper(
  env: Env,
  name: string,
  server: string,
): Promise<RegistryLogin | undefined> {
  const program = `docker-credential-${name}`
  const output = await withDeadline(env, timeoutMs, (signal) => run(program, server, signal))
  if (output === undefined) return undefined
  const response = parse(output)
  if (response === undefined) throw new Error(`${program} answers with something else than credentials`)
  const { Username: username, Secret: secret } = response
  return username === '<token>' ? { identitytoken: secret } : { username, password: secret }
}

/** The helper's output, or undefined if it has no credentials. */
function run(program: string, input: string, signal: AbortSignal): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    // Helpers keep their own settings at home, which a service's environment may not name.
    const environment = { ...process.env, HOME: homedir() }
    const options = { signal, killSignal: 'SIGKILL', env: environment } as const
    const child = execFile(program, ['get'], options, (error, stdout) => {
      if (error === null) resolve(stdout)
      else if (stdout.includes('credentials not found')) resolve(undefined)
      else if (signal.aborted) reject(new Error(`${program} did not answer within ${timeoutMs / 1000} s`))
      else if (error.code === 'ENOENT') reject(new Error(`${program} is not in the PATH of skepd`))
      else reject(new Error(`${program} failed: ${reasonIn(stdout) ?? `exit code ${error.code}`}`))
    })
    // One that ends without reading has said why.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
  })
}

/** Helpers write their errors where they write credentials: only what cannot be any is shown. */
function reasonIn(output: string): string | undefined {
  const [line = ''] = output.trim().split('\n')
  return line === '' || output.includes('{') ? undefined : line.slice(0, maxReasonLength)
}

function parse(output: string): { readonly Username: string; readonly Secret: string } | undefined {
  try {
    const response: unknown = JSON.parse(output)
    return Value.Check(ResponseSchema, response) ? response : undefined
  } catch {
    // The parser's text would show what it read.
    return undefined
  }
}
