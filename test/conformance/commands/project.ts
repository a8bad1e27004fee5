// One copy of a project on the lab's host, which either Compose or Skep runs.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { skepPath } from '../../lib/cluster/programs.js'
import type { Container } from '../../lib/hosts/server.js'
import { condaProgram } from '../../lib/images/packages.js'
import type { Exit, Lab } from '../outcomes/lab.js'
import type { Step } from './script.js'

export interface Result {
  readonly exit: Exit
  readonly output: string
}

/** The state as the engine and the disk show it. None of it comes from Skep. */
export interface State {
  /** Each running container, as its service and what it has printed. */
  readonly running: readonly string[]
  /** Each file in a volume, with its content. */
  readonly data: readonly string[]
}

const hangsAfterMs = 120_000

export class Project {
  readonly name: string
  readonly #lab: Lab
  readonly #prelude: string
  /** The name of the anonymous volume that the database had last. Compose never uses the earlier ones again. */
  #anonymous = 'none'
  #files: Step['files'] = {}

  /** @param id has only digits. */
  constructor(lab: Lab, tool: 'compose' | 'skep', id: string) {
    this.#lab = lab
    this.name = `${tool}${id}`
    const engine = `DOCKER_HOST=unix://${lab.server(1).host.socketPath}`
    const program =
      tool === 'skep'
        ? `${process.execPath} ${skepPath}`
        : `${engine} ${condaProgram('docker-compose', '2.40')}`
    this.#prelude = `export DOCKER_BUILDKIT=0; compose() { ${program} "$@" || echo $? >failed; }; rm -f failed`
  }

  /** The exit code is that of the last `compose` that failed, because `sh` has no `pipefail`. */
  async play({ line, files }: Step): Promise<Result> {
    const edited = Object.entries(files).filter(([name, text]) => this.#files[name] !== text)
    this.#files = files
    const whole = `${this.#prelude}; { ${line}; } </dev/null >output; exit $(cat failed 2>&- || echo 0)`
    const command = { line: whole, files: Object.fromEntries(edited) }
    const exit = await this.#lab.run(this.name, command, AbortSignal.timeout(hangsAfterMs))
    return { exit, output: readFileSync(this.#lab.server(1).host.path(`/srv/${this.name}/output`), 'utf8') }
  }

  /** @param containers all that run on the host. */
  async state(containers: readonly Container[]): Promise<State> {
    const running = await Promise.all(containers.map((container) => this.#describe(container)))
    return { running: running.flat().sort(), data: this.#data() }
  }

  /** Returns all commands and their output. */
  get transcript(): string {
    return this.#lab.journal.transcript(this.name).replaceAll(`${this.#prelude}; `, '')
  }

  async #describe({ Id, Names, Mounts }: Container): Promise<readonly string[]> {
    const [, service] = new RegExp(`^/${this.name}[-_]([a-z]+)`).exec(Names[0] ?? '') ?? []
    if (service === undefined) return []
    const { Name } = Mounts.find(({ Destination }) => Destination === '/anonymous') ?? {}
    this.#anonymous = Name ?? this.#anonymous
    const { text } = await this.#lab.server(1).host.request('GET', `/containers/${Id}/logs?stdout=1&tail=1`)
    return [`${service} ${/image=.*/.exec(text)?.[0]}`]
  }

  /** An empty volume is no data. Compose creates volumes before any container needs them. */
  #data(): readonly string[] {
    return ['anonymous', 'cache', 'data', 'external', 'files'].flatMap((volume) => {
      const full = volume === 'anonymous' ? this.#anonymous : `${this.name}_${volume}`
      const directory = this.#lab.server(1).host.path(`/srv/docker/volumes/${full}/_data`)
      const names = existsSync(directory) ? readdirSync(directory).sort() : []
      return names.map((name) => `${volume}/${name} ${readFileSync(join(directory, name), 'utf8')}`.trim())
    })
  }
}
