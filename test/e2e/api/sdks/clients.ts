import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { toolCaches } from '../../../lib/runner/cache.js'
import { withDownloadProxy } from '../../../lib/images/download-proxy.js'
import type { Need } from '../../../lib/needs.js'
import { Skepd } from '../../../lib/cluster/skepd.js'

/** A client that a generator writes from the OpenAPI document, and a program that uses it. */
export interface Client {
  /** The client's name, which is also its directory in `test/e2e/api/sdks` and `examples/sdk`. */
  readonly name: string
  readonly needs: readonly Need[]
  /** The section of the guide that explains how to generate the client. */
  readonly heading: string
  /** The shell command that runs the test session. */
  readonly session: string
}

const guide = 'examples/sdk/README.md'

export const clients: readonly Client[] = [
  {
    name: 'typescript',
    needs: ['packages'],
    heading: 'TypeScript',
    session: 'node session.js',
  },
  {
    name: 'python',
    needs: ['packages', 'python'],
    heading: 'Python',
    session: '.venv/bin/python session.py',
  },
  {
    name: 'go',
    needs: ['packages', 'go'],
    heading: 'Go',
    session: 'go run ./session',
  },
  {
    name: 'ogen',
    needs: ['packages', 'go'],
    heading: 'Go with ogen',
    session: 'go run .',
  },
  {
    name: 'java',
    needs: ['packages', 'java'],
    heading: 'Java',
    // Maven would wait 15 s for the idle connections of the HTTP client.
    session:
      'mvn --quiet --file skep compile exec:java -Dexec.mainClass=Session -Dexec.cleanupDaemonThreads=false',
  },
  {
    name: 'rust',
    needs: ['packages', 'java', 'rust'],
    heading: 'Rust',
    session: 'cargo run --quiet',
  },
]

/** Runs a client's session against a new daemon. */
export function tryClient(client: Client): Promise<void> {
  return withClient(client, (directory) => withSkepd((_skepd, url) => run(client.session, directory, url)))
}

/** Generates a client in a temporary directory, by following the documentation. */
export async function withClient(
  { name, heading }: Client,
  use: (directory: string) => Promise<void>,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skep-sdk-'))
  try {
    for (const programs of [join('examples/sdk', name), join('test/e2e/api/sdks', name)]) {
      if (existsSync(programs)) cpSync(programs, directory, { recursive: true })
    }
    await withSkepd(async (skepd, url) => {
      // The examples expect an existing swarm, whereas the sessions create their own.
      const body = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
      await skepd.request('POST', '/swarm/init', { body })
      await run(commandsBelow(heading), directory, url)
    })
    await use(directory)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** The first block of commands below a heading. */
function commandsBelow(heading: string): string {
  const [, section] = readFileSync(guide, 'utf8').split(`\n## ${heading}\n`)
  const commands = section?.split('\n## ')[0]?.match(/^```sh\n(.*?)^```$/ms)?.[1]
  if (commands === undefined) throw new Error(`${guide} has no commands below "${heading}"`)
  return commands
}

async function withSkepd(use: (skepd: Skepd, url: string) => Promise<void>): Promise<void> {
  const skepd = await Skepd.start({ args: ['--host', 'tcp://127.0.0.1:0'] })
  try {
    const port = /tcp:\/\/127\.0\.0\.1:(\d+)/.exec(skepd.log())?.[1]
    await use(skepd, `http://127.0.0.1:${port}`)
  } finally {
    await skepd.stop()
  }
}

/** Runs shell commands. If they fail, the error includes all their output. */
function run(commands: string, directory: string, url: string): Promise<void> {
  return withDownloadProxy(async (proxy) => {
    const shell = spawn('sh', ['-euxc', commands], {
      cwd: directory,
      env: { ...process.env, ...toolCaches(), ...proxy, SKEP_URL: url },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const output: Buffer[] = []
    for (const stream of [shell.stdout, shell.stderr])
      stream.on('data', (chunk: Buffer) => output.push(chunk))
    const [code] = (await once(shell, 'close')) as [number | null]
    if (code !== 0) throw new Error(`exit code ${code}:\n${Buffer.concat(output).toString()}`)
  })
}
