import assert from 'node:assert/strict'
import { sleep } from '../../../src/env/env.js'
import type { IoEnv } from '../../../src/env/io.js'
import type { ResticSandbox } from '../../../src/features/backups/worker/container.js'
import { formatTime } from '../../../src/model/text/time.js'
import type { EngineMount } from '../../../src/worker/engine/types.js'
import type { Machine } from './machine.js'
import type { World } from './world.js'

export interface SimulatedSnapshot {
  readonly id: string
  readonly time: string
  readonly host: string
  readonly paths: readonly string[]
  readonly tags: readonly string[]
  readonly summary: { readonly total_bytes_processed: number }
  readonly machine: string
  /** Whether a container had the volume during the transfer. */
  readonly isTorn: boolean
  readonly archive: string | undefined
}

const archivePath = '/data/swarm/state/swarm.backup'
const exitCodes = { noRepository: 10, wrongPassword: 12 }

/** Stands in for restic and its target. It understands the commands that Skep runs, and takes time for each. */
export class SimulatedBucket {
  readonly repositories = new Map<string, { readonly password: string; snapshots: SimulatedSnapshot[] }>()
  /** While true, restic hangs. */
  isDown = false
  /** While set, restic fails with this error. */
  refusal: string | undefined
  /** Set until restic repairs the index of this repository. */
  lacksPackIn: string | undefined
  /** The size that restic finds in each further copy. */
  dataBytes = 1
  /** Gets each snapshot that becomes a backup. */
  onPublish: (snapshot: SimulatedSnapshot) => void = () => undefined
  /** Gets the name of each machine that has fetched a snapshot. */
  onRestore: (machine: string) => void = () => undefined
  /** The directories that restic has written out of snapshots. */
  readonly restoredPaths: string[] = []
  readonly #world: World
  #serial = 0

  constructor(world: World) {
    this.#world = world
  }

  published(repository: string): readonly SimulatedSnapshot[] {
    return this.repositories.get(repository)?.snapshots.filter(({ host }) => host === 'skep') ?? []
  }

  sandboxOn(machine: Pick<Machine, 'name' | 'engine' | 'tools'>, env: IoEnv): ResticSandbox {
    const writersOf = (mounts: readonly EngineMount[]) =>
      machine.engine
        .containers()
        .filter(
          ({ spec, state }) =>
            state === 'running' &&
            !machine.tools.paused.has(spec.id) &&
            mounts.some(({ Source = '' }) => spec.volumes.includes(Source)),
        )
    /** The containers, by their mounts, in which restic may pass the pipes of `prepareSave`. */
    const released = new WeakSet<object>()
    return ({ url, path: below, password }, { taskMounts: mounts = [] }, _signal, work) =>
      work(async (command, { signal, onOutput, onError }) => {
        // Each new key has a directory of its own.
        const path = [...(/key-\w+$/.exec(url) ?? []), below].join('/')
        const print = (line: string) => onOutput?.(`${line}\n`)
        const [verb = '', ...args] = command.filter((word) => !['restic', '--json'].includes(word))
        if (args.includes('echo >/proceed')) released.add(mounts)
        while (args.includes('--exclude-file=/proceed') && !released.has(mounts)) await sleep(env, 10, signal)
        if (this.lacksPackIn === path && args[1]?.startsWith('restic check'))
          onError?.('pack 0a: does not exist\n')
        if (['sync', 'sh', 'ls'].includes(verb)) return 0
        const option = (name: string) => args[args.indexOf(name) + 1] ?? ''
        const time = formatTime(env.nowMs())
        let isTorn = false
        for (
          let steps = this.#world.chance.between(5, verb === 'backup' ? 50 : 10);
          steps > 0 || this.isDown;
          steps--
        ) {
          isTorn ||= writersOf(mounts).length > 0
          if (verb === 'backup') print('{"total_bytes":9,"bytes_done":4}')
          if (verb === 'restore') print('{"total_bytes":9,"bytes_restored":5}')
          await sleep(env, 100, signal)
        }
        if (this.refusal !== undefined) {
          onError?.(this.refusal)
          return 1
        }
        if (verb === 'repair') this.lacksPackIn = undefined
        if (verb === 'init') this.repositories.set(path, { password, snapshots: [] })
        const repository = this.repositories.get(path)
        if (repository === undefined) return exitCodes.noRepository
        if (repository.password !== password) return exitCodes.wrongPassword
        const { snapshots } = repository
        const find = (id = '') =>
          snapshots.find((one) => id.startsWith(one.id)) ?? assert.fail(`${verb} of a deleted snapshot`)
        const id = String(++this.#serial).padStart(64, '0')
        const host = option(verb === 'rewrite' ? '--new-host' : '--host')
        if (verb === 'backup') {
          const [paths, tags] = [args.filter((word) => word.startsWith('/')), option('--tag').split(',')]
          const summary = { total_bytes_processed: this.dataBytes }
          snapshots.push({
            time,
            id,
            host,
            paths,
            tags,
            summary,
            machine: machine.name,
            isTorn,
            archive: env.files.read(archivePath),
          })
          print(JSON.stringify({ snapshot_id: id, ...summary }))
        } else if (verb === 'rewrite') {
          snapshots.push({ ...find(args.at(-1)), id, host })
          this.onPublish(find(id))
          print(`saved new snapshot ${id}`)
        } else if (verb === 'snapshots') {
          const all = (name: string) => args.filter((_, at) => args[at - 1] === name)
          const isWanted = ({ tags, paths }: SimulatedSnapshot) =>
            all('--tag')
              .flatMap((list) => list.split(','))
              .every((tag) => tags.includes(tag)) && all('--path').every((one) => paths.includes(one))
          const listed = this.published(path).filter(isWanted)
          print(JSON.stringify(listed.map(({ archive: _archive, ...snapshot }) => snapshot)))
        } else if (verb === 'restore' && option('--include') === '/state') {
          env.files.makeDirectory('/data/swarm/state')
          await env.files.write(archivePath, find(args[0]).archive ?? '', 0o600)
        } else if (verb === 'forget' && host !== 'skep')
          repository.snapshots = snapshots.filter((one) => one.host !== host)
        if (verb === 'restore') this.onRestore(machine.name)
        if (verb === 'restore' && !args.includes('--dry-run'))
          this.restoredPaths.push(`${args[0]?.split(':')[1]}${option('--include')}`)
        this.#world.count(`restic ${verb}`)
        return 0
      })
  }
}
