import type { Env } from '../../env/env.js'
import type { Changed, WatchedTable } from '../../manager/events/change-feed.js'
import type { ManagerBackend } from '../backend.js'
import { encodeObject } from './encode.js'

/** Changes within this time go out together. */
const collectMs = 100
/** A client that hears nothing for longer has lost its connection. */
const heartbeatMs = 5000
/** Objects that are encoded in one turn of the event loop. */
const objectsPerLine = 200

const kinds: Readonly<Record<WatchedTable, string>> = {
  nodes: 'node',
  services: 'service',
  tasks: 'task',
  networks: 'network',
  secrets: 'secret',
  configs: 'config',
  volumes: 'volume',
}

export interface WatchRequest {
  /** `version` of the last line that the client has. */
  readonly since: number | undefined
  readonly signal: AbortSignal
  /** Whether this node still has the same manager. */
  readonly isCurrent: () => boolean
}

/**
 * Changed objects, as lines of JSON. A client has seen everything up to the `version` of its last line. A slow client
 * gets only the newest form of each object, so that it never has to catch up with more than a list.
 */
export async function* changeLines(
  env: Env,
  manager: ManagerBackend,
  { since, signal, isCurrent }: WatchRequest,
): AsyncGenerator<string> {
  const feed = manager.changes
  /** By object, in the order of their versions. */
  const pending = new Map<string, Changed>()
  let wake: () => void = () => undefined
  const note = (changed: Changed) => {
    const key = `${changed.table}/${changed.id}`
    pending.delete(key)
    pending.set(key, changed)
    wake()
  }
  const missed = since === undefined ? undefined : feed.since(since)
  for (const changed of missed ?? []) note(changed)
  const unlisten = feed.listen(note)
  try {
    yield encodeLine(missed === undefined ? feed.version : (since ?? 0), [], missed === undefined)
    for (;;) {
      if (pending.size === 0) await pause(env, heartbeatMs, signal, (resume) => (wake = resume))
      if (pending.size > 0) await pause(env, collectMs, signal)
      if (signal.aborted || !isCurrent()) return
      const changes = takeFirst(pending, objectsPerLine)
      const version = pending.size === 0 ? feed.version : (changes.at(-1)?.version ?? feed.version)
      yield encodeLine(
        version,
        changes.map((changed) => encodeChange(manager, changed)),
      )
    }
  } finally {
    unlisten()
  }
}

/** The oldest changes. Those of one version stay together, because a client goes on behind a version. */
function takeFirst(pending: Map<string, Changed>, count: number): readonly Changed[] {
  const taken: Changed[] = []
  for (const [key, changed] of pending) {
    if (taken.length >= count && changed.version !== taken.at(-1)?.version) break
    taken.push(changed)
    pending.delete(key)
  }
  return taken
}

function encodeLine(version: number, changes: readonly string[], listAgain = false): string {
  return `{"version":${version},"listAgain":${listAgain},"changes":[${changes.join(',')}]}\n`
}

function encodeChange(manager: ManagerBackend, { table, id }: Changed): string {
  const object = encodeObject(manager, table, id) ?? 'null'
  return `{"kind":"${kinds[table]}","id":${JSON.stringify(id)},"object":${object}}`
}

/** Ends early when the signal aborts, or by the function that `onStart` is given. */
function pause(
  env: Env,
  delayMs: number,
  signal: AbortSignal,
  onStart: (resume: () => void) => void = () => undefined,
): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      cancel()
      signal.removeEventListener('abort', end)
      resolve()
    }
    const cancel = env.after(delayMs, end)
    signal.addEventListener('abort', end, { once: true })
    onStart(end)
    if (signal.aborted) end()
  })
}
