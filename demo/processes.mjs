// Runs the demo's programs. When this process exits, they end, and their files are deleted.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { projectDirectory } from './swarm.mjs'

const directory = mkdtempSync(join(tmpdir(), 'skep-demo-'))
const children = []

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(0))
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
})

/** @param {'pipe' | 'inherit'} output `ended` has the text of a pipe. */
function run(program, args, output, variables) {
  const child = spawn(process.execPath, [`dist/bin/${program}.js`, ...args], {
    cwd: projectDirectory,
    // The user's Docker contexts and logins play no part.
    env: { PATH: process.env.PATH, TERM: process.env.TERM, HOME: directory, TMPDIR: directory, ...variables },
    stdio: ['ignore', output, output],
  })
  children.push(child)
  let text = ''
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk) => (text += chunk))
  return { child, ended: once(child, 'close').then(([code]) => ({ code, text })) }
}

/** Returns a loopback address with `port`, or with a free port if that one is taken. */
async function freeAddress(port) {
  const server = createServer().listen(port, '127.0.0.1')
  try {
    await once(server, 'listening')
  } catch (error) {
    if (error.code === 'EADDRINUSE') return freeAddress(0)
    throw error
  }
  const address = `127.0.0.1:${server.address().port}`
  await once(server.close(), 'close')
  return address
}

/** A skepd with a simulated engine. It is a `Daemon` of swarm.mjs. */
export class Manager {
  #running

  /** Starts `managerN`, if possible at the same address as docker-compose.yml does. */
  static async create(number) {
    const [api, cluster] = await Promise.all([2370 + number, 2470 + number].map(freeAddress))
    const manager = new Manager(`manager${number}`, api, cluster)
    await manager.start()
    return manager
  }

  constructor(name, api, cluster) {
    this.name = name
    this.api = api
    this.cluster = cluster
  }

  /** Resolves when the API listens, which skepd announces on stdout. */
  async start() {
    const flags = {
      hostname: this.name,
      host: `tcp://${this.api}`,
      'data-root': join(directory, this.name),
      engine: 'simulated',
      'sim-cpus': 4,
      'sim-memory': 8 * 2 ** 30,
      'log-level': 'error',
    }
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    const { child, ended } = (this.#running = run('skepd', args, 'pipe'))
    await Promise.race([
      once(child.stdout, 'data'),
      ended.then(({ text }) => Promise.reject(new Error(`${this.name} did not start: ${text}`))),
    ])
  }

  async kill() {
    this.#running.child.kill('SIGKILL')
    await this.#running.ended
  }

  /** Runs `skep` against this manager. @returns {Promise<{ code: number | null, text: string }>} */
  skep(args, output = 'inherit') {
    // Without GIT_DIR, each release of the shop would be named after Skep's last commit.
    return run('skep', args, output, { GIT_DIR: directory, DOCKER_HOST: `tcp://${this.api}` }).ended
  }
}
