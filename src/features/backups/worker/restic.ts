import { posix } from 'node:path'
import Type, { type Static } from 'typebox'
import { SwarmError } from '../../../model/errors.js'
import type { CopyProgress } from '../../../model/objects.js'
import { Shape } from '../../../model/shape.js'
import { lastTimeMs, parseTime } from '../../../model/time.js'
import { maxSnapshots, type Repository } from '../calls.js'
import { Bytes } from '../../../wire/calls/volume-calls.js'
import { targetFolder, type RunCommand } from './container.js'
import { Splitter } from './splitter.js'

/**
 * A snapshot starts as a draft, and counts only once it is published. The host name tells them apart, because restic
 * can change it beside other backups, while a change of tags needs an exclusive lock.
 */
const [draftHost, publishedHost] = ['unfinished', 'skep']
const retention = '--keep-within 48h --keep-daily 7 --keep-weekly 4 --keep-monthly 6'
const exitCodes = { incomplete: 3, noRepository: 10, locked: 11, wrongPassword: 12, killed: 137 } as const
/** The error lines of a copy that lacks only files that were deleted meanwhile. */
const harmless = /: no such file or directory"\},"during":"\w+",|^\{"message_type":"exit_error","code":3,/
/** restic retries a request for 15 minutes, with growing pauses. Skep gives up at a pause of this many seconds. */
const patience = { brief: 2, usual: 20 } as const

/**
 * Each node that has saved a stack's data can write to its repository, so restic's output is hostile. These limits are
 * in characters: of a line or a snapshot, of a list of snapshots, and of each error that a message quotes.
 */
const maxChars = { part: 64 * 1024, list: 24 * 2 ** 20, error: 500 } as const
/** restic prints all snapshots in one line. Each begins like this, and no JSON string can contain it. */
const snapshotStart = '{"time":'
const cleaningAdvice = 'see "If a repository is refused" in docs/backups.md'

const count = Type.Optional(Bytes)
const messageShape = new Shape(
  Type.Object({
    total_bytes: count,
    bytes_done: count,
    bytes_restored: count,
    total_bytes_processed: count,
    snapshot_id: Type.Optional(Type.String()),
  }),
)
const snapshotShape = new Shape(
  Type.Object({
    id: Type.String({ pattern: '^[0-9a-f]{64}$' }),
    time: Type.String(),
    paths: Type.Optional(Type.Array(Type.String())),
    tags: Type.Optional(Type.Array(Type.String(), { maxItems: 32 })),
    summary: Type.Optional(Type.Object({ total_bytes_processed: count })),
  }),
)

/** @param text follows `snapshotStart`. @returns undefined if it is cut off or malformed. */
function parseSnapshot(text: string) {
  const snapshot = snapshotShape.parse(snapshotStart + text.trimEnd().slice(0, -1))
  const timeMs = parseTime(snapshot?.time ?? '') ?? -1
  if (snapshot === undefined || timeMs < 0 || timeMs > lastTimeMs) return undefined
  const { id, paths = [], tags = [], summary } = snapshot
  return { id, timeMs, pathCount: paths.length, tags, bytes: summary?.total_bytes_processed ?? 0 }
}

class ResticError extends SwarmError {
  readonly exitCode: number

  constructor(message: string, exitCode = 1) {
    super('FailedPrecondition', message)
    this.exitCode = exitCode
  }
}

const endedWith = (error: unknown, exitCode: number) =>
  error instanceof ResticError && error.exitCode === exitCode

export const isMissingRepository = (error: unknown): boolean => endedWith(error, exitCodes.noRepository)

interface ResticOptions {
  readonly patienceS?: number
  /** The separator between the parts of the output. Default: a newline. */
  readonly separator?: string
  readonly onOutput?: (part: string) => void
}

/** Restic's commands for one repository. Methods throw `SwarmError`: FailedPrecondition if restic fails. */
export class Restic {
  /** The progress of the running `save` or `restore`. */
  progress: CopyProgress = { doneBytes: 0, totalBytes: 0 }
  readonly #repository: Repository
  readonly #run: RunCommand
  readonly #signal: AbortSignal

  constructor(repository: Repository, run: RunCommand, signal: AbortSignal) {
    this.#repository = repository
    this.#run = run
    this.#signal = signal
  }

  /** Creates the repository unless it exists. Otherwise writes a lock, to show that it can be written. */
  async open(): Promise<void> {
    await this.#restic(['cat', 'config'], { patienceS: patience.brief }).catch((error: unknown) => {
      if (!endedWith(error, exitCodes.noRepository)) throw error
      return this.#restic(['init'], { patienceS: patience.brief })
    })
  }

  /**
   * Lists the published snapshots that have the tag and all the paths, oldest first. It takes no lock, so a dead host's
   * lock cannot delay a restore. It fails as soon as the output exceeds a limit.
   */
  async list(tag?: string, paths: readonly string[] = []) {
    const snapshots: NonNullable<ReturnType<typeof parseSnapshot>>[] = []
    const refusal = (what: string) => new ResticError(`${this.#name} has ${what}: ${cleaningAdvice}`)
    let chars = 0
    const onOutput = (part: string) => {
      if (/^\[\]?\s*$/.test(part)) return
      const snapshot = parseSnapshot(part)
      if (snapshot === undefined) throw refusal('a snapshot that is too large or malformed')
      chars += part.length
      if (snapshots.push(snapshot) > maxSnapshots || chars > maxChars.list)
        throw refusal('too many snapshots')
    }
    const filters = [
      ...(tag === undefined ? [] : ['--tag', tag]),
      ...paths.flatMap((path) => ['--path', path]),
    ]
    const args = ['snapshots', '--no-lock', '--host', publishedHost, ...filters]
    await this.#restic(args, { patienceS: patience.brief, separator: snapshotStart, onOutput })
    return snapshots.sort((a, b) => a.timeMs - b.timeMs)
  }

  /**
   * Saves a draft. It fails if a file is unreadable, unless it is gone.
   * @param paths must be absolute, or restic drops the owner of their roots.
   * @param mayCreate false if the repository must exist, because it has had backups.
   */
  async save(
    paths: readonly string[],
    tags: readonly string[],
    mayCreate: boolean,
    flags: readonly string[] = [],
  ) {
    const { url } = this.#repository
    const args = [
      'backup',
      '--host',
      draftHost,
      '--group-by',
      'paths,tags',
      '--tag',
      tags.join(),
      ...flags,
      ...paths,
    ]
    const result = await this.#copy(args).catch(async (error: unknown) => {
      if (!mayCreate || !endedWith(error, exitCodes.noRepository)) throw error
      if (url.startsWith('/') && !(await this.#succeeds('test', '-e', `${targetFolder}/swarm/config`)))
        throw new ResticError(`${url} is not the folder that the managers use: mount it on all nodes`)
      await this.#restic(['init'])
      return this.#copy(args)
    })
    return { id: result.snapshot_id ?? '', bytes: result.total_bytes_processed ?? 0 }
  }

  /**
   * Begins a `save`, and resolves when restic has opened and locked the repository. It reads no file until `proceed`.
   * Between these steps, restic reads its lists of exclusions. They are two pipes here, so it waits at each.
   */
  async prepareSave(paths: readonly string[], tags: readonly string[]) {
    const script = async (line: string) => {
      if (!(await this.#succeeds('sh', '-c', line)))
        throw new ResticError(`'${line}' failed in restic's container`)
    }
    await script('mkfifo /opened /proceed')
    const draft = this.save(paths, tags, false, ['--exclude-file=/opened', '--exclude-file=/proceed'])
    await Promise.race([script('echo >/opened'), draft])
    return { draft, proceed: () => script('echo >/proceed') }
  }

  /** @returns the beginning of the new snapshot's ID. */
  async publish(draftId: string): Promise<{ readonly id: string }> {
    let id: string | undefined
    const onOutput = (line: string) => (id ??= /saved new snapshot ([0-9a-f]{8,64})/.exec(line)?.[1])
    await this.#restic(['rewrite', '--new-host', publishedHost, draftId], { onOutput })
    // restic exits with 0 even if it cannot load the draft.
    if (id === undefined)
      throw new ResticError(`${this.#repository.url} no longer has the copy that restic has just saved`)
    return { id }
  }

  /**
   * Restores one file or folder of a snapshot into `folder`, verifies it, and flushes it.
   * @returns its size in bytes.
   */
  async restore(id: string, path: string, folder: string): Promise<number> {
    // As the root of a restore, the folder would lose its owner.
    const [parent, pattern] = [posix.dirname(path), posix.basename(path).replace(/[[\]*?\\]/g, '\\$&')]
    const flags = ['--no-lock', '--sparse', '--verify', '--include', `/${pattern}`, '--target', folder]
    const { total_bytes: bytes = 0 } = await this.#copy(['restore', `${id}:${parent}`, ...flags])
    await this.flush([folder])
    return bytes
  }

  async flush(paths: readonly string[]): Promise<void> {
    if (!(await this.#succeeds('sync', '-f', ...paths)))
      throw new ResticError('cannot flush the files: check the disk')
  }

  /**
   * Makes the next `save` read all files that were written since `sinceMs`, which must precede a `flush`. restic skips a
   * file whose times are the same, but only the first write to a page of a memory map changes them.
   */
  async markChanged(paths: readonly string[], sinceMs: number): Promise<void> {
    // `find` may compare whole seconds.
    const script = `touch -d @${Math.floor(sinceMs / 1000) - 1} /since && find "$@" -type f -newer /since -exec touch -ac {} +`
    if (!(await this.#succeeds('sh', '-c', script, 'sh', ...paths)))
      throw new ResticError('cannot mark the files that have changed: check the disk')
  }

  /** Checks the repository, and then deletes the drafts and the snapshots that are too old. */
  async tidy(): Promise<void> {
    for (const line of [
      'check --read-data-subset 5%',
      `forget --host ${draftHost} --unsafe-allow-remove-all`,
      `forget --host ${publishedHost} --group-by paths,tags ${retention}`,
      'prune',
    ])
      await this.#restic(line.split(' '))
  }

  get #name(): string {
    return `${this.#repository.url}/${this.#repository.path}`
  }

  async #succeeds(...command: readonly string[]): Promise<boolean> {
    return (await this.#run(command, { signal: this.#signal })) === 0
  }

  /** Runs a command that reports its progress, and returns its summary. */
  async #copy(args: readonly string[]) {
    let last: Static<typeof messageShape.schema> = {}
    const onOutput = (line: string) => {
      last = messageShape.parse(line) ?? last
      const { total_bytes: totalBytes, bytes_done, bytes_restored } = last
      if (totalBytes !== undefined)
        this.progress = { doneBytes: bytes_done ?? bytes_restored ?? 0, totalBytes }
    }
    await this.#restic(args, { onOutput })
    return last
  }

  /** Runs a command. If the repository is locked, removes the locks that have expired, and tries once more. */
  async #restic(args: readonly string[], options: ResticOptions = {}): Promise<void> {
    await this.#once(args, options).catch(async (error: unknown) => {
      if (!endedWith(error, exitCodes.locked)) throw error
      await this.#once(['unlock'], {})
      await this.#once([...args, '--retry-lock', '10s'], options)
    })
  }

  async #once(args: readonly string[], options: ResticOptions) {
    const { patienceS = patience.usual, separator = '\n', onOutput } = options
    const name = this.#name
    let errors: readonly string[] = []
    const onError = (line: string) => {
      const [, minutes, seconds, reason = ''] = /retrying after (\d+m)?([\d.]+)s: (.*)/.exec(line) ?? []
      if (minutes !== undefined || Number(seconds) >= patienceS)
        throw new ResticError(`cannot use ${name}: ${reason.slice(0, maxChars.error)}`)
      if (args[0] === 'backup' && harmless.test(line)) return
      const [, message = line] = /"message":"((?:[^"\\]|\\.)*)"/.exec(line) ?? []
      const text = message.slice(0, maxChars.error).replaceAll('\\n', ' ').trim()
      if (text !== '') errors = [...errors.slice(-2), text]
    }
    const stdout = new Splitter(separator, maxChars.part, (part) => onOutput?.(part))
    const stderr = new Splitter('\n', maxChars.part, onError)
    const streams = { onOutput: stdout.write, onError: stderr.write }
    const exitCode = await this.#run(['restic', '--json', ...args], { signal: this.#signal, ...streams })
    stderr.end()
    // A command that was killed has cut off its last part.
    if (exitCode !== exitCodes.killed) stdout.end()
    if (exitCode === 0 || (exitCode === exitCodes.incomplete && errors.length === 0)) return
    const reasons: Readonly<Record<number, string>> = {
      [exitCodes.wrongPassword]: `the key does not open ${name}: use the key file that created it. A key from 'skep keys rotate' needs the URL that ends in its folder key-…`,
      [exitCodes.killed]: `restic ${args[0]} on ${name} was killed, probably for its use of memory or disk: ${cleaningAdvice}`,
      [exitCodes.noRepository]: `there is no repository at ${name}: check the URL, or start a new one with 'skep backup target'`,
    }
    const reason = `restic ${args[0]} on ${name} ended with code ${exitCode}: ${errors.join('; ')}`
    throw new ResticError(reasons[exitCode] ?? reason, exitCode)
  }
}
