import type { Env } from '../env/env.js'
import { ownTurn } from '../env/turns.js'
import { tableNames, type Meta, type Task } from '../model/objects.js'
import type { TaskSpec } from '../model/spec/index.js'
import type { View } from './schema.js'
import { SpecSharing, type StoredObject } from './spec-sharing.js'
import { checkSupported, UnsupportedStateError } from './unsupported.js'
import { asWritten } from './upgraded.js'

/**
 * One JSON line of a snapshot, which sends the whole store to a member that is too far behind for the log. The first
 * line names the format, one line per object follows, and the last line has the object count. Task specs have their own
 * lines, and tasks refer to them by number, so 1,000 tasks can share one spec.
 */
type Line =
  | { readonly format: string }
  | { readonly spec: TaskSpec }
  | { readonly table: StoredObject['table']; readonly object: Meta }
  /** A task whose `spec` is an index into the snapshot's `{ spec }` lines, starting at 0. */
  | { readonly task: Omit<Task, 'spec'> & { readonly spec: number } }
  | { readonly end: number }

const format = 'skep objects 1'
const pieceBytes = 64 * 1024

/** Streams the current objects, unaffected by later writes. Yields to the event loop between chunks. */
export function encodeSnapshot(env: Env, view: View): AsyncIterable<Uint8Array> {
  const tables = tableNames.map((table) => ({ table, objects: view[table].list() }))
  return encodeChunks(env, lines(tables))
}

function* lines(
  tables: readonly { readonly table: StoredObject['table']; readonly objects: readonly Meta[] }[],
): Generator<Line> {
  yield { format }
  const specs = new Map<TaskSpec, number>()
  let count = 0
  for (const { table, objects } of tables) {
    for (const seen of objects) {
      const object = asWritten(seen)
      count++
      if (table !== 'tasks') {
        yield { table, object }
        continue
      }
      const task = object as Task
      let number = specs.get(task.spec)
      if (number === undefined) {
        specs.set(task.spec, (number = specs.size))
        yield { spec: task.spec }
      }
      yield { task: { ...task, spec: number } }
    }
  }
  yield { end: count }
}

async function* encodeChunks(env: Env, all: Iterable<Line>): AsyncGenerator<Uint8Array> {
  let texts: string[] = []
  let length = 0
  for (const line of all) {
    const text = `${JSON.stringify(line)}\n`
    texts.push(text)
    length += text.length
    if (length < pieceBytes) continue
    yield Buffer.from(texts.join(''))
    texts = []
    length = 0
    await ownTurn(env)
  }
  yield Buffer.from(texts.join(''))
}

/**
 * Yields the objects of a snapshot as they arrive. The chunks may be split anywhere.
 * @throws {UnsupportedStateError} if the snapshot needs a newer skepd.
 * @throws {Error} if it is incomplete.
 */
export async function* decodeSnapshot(content: AsyncIterable<Uint8Array>): AsyncGenerator<StoredObject> {
  const specs: TaskSpec[] = []
  const sharing = new SpecSharing()
  let count = 0
  let isOpen = false
  let end: number | undefined
  for await (const text of splitLines(content)) {
    const line = JSON.parse(text) as Line
    if (end !== undefined) throw new Error('the snapshot has data after its end')
    if ('format' in line) {
      if (line.format !== format)
        throw new UnsupportedStateError(`snapshots of another format (${line.format})`)
      isOpen = true
    } else if (!isOpen) throw new Error('the snapshot has no beginning')
    else if ('spec' in line) specs.push(sharing.share(line.spec))
    else if ('end' in line) end = line.end
    else {
      count++
      const stored = 'task' in line ? restoreTask(line.task, specs, sharing) : (line as StoredObject)
      checkSupported(stored.table, stored.object)
      if (stored.table === 'services') sharing.learn(stored.object)
      yield stored
    }
  }
  if (end !== count) throw new Error(`the snapshot is cut off after ${count} objects`)
}

function restoreTask(
  task: Omit<Task, 'spec'> & { readonly spec: number },
  specs: readonly TaskSpec[],
  sharing: SpecSharing,
): StoredObject {
  const spec = specs[task.spec]
  if (spec === undefined) throw new Error(`the snapshot lacks the spec of task ${task.id}`)
  const serviceAnnotations = sharing.share(task.serviceAnnotations)
  const endpoint = task.endpoint && { endpoint: sharing.share(task.endpoint) }
  return { table: 'tasks', object: { ...task, spec, serviceAnnotations, ...endpoint } }
}

async function* splitLines(content: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let rest: Buffer[] = []
  for await (const piece of content) {
    const bytes = Buffer.from(piece.buffer, piece.byteOffset, piece.byteLength)
    let start = 0
    for (let at = bytes.indexOf(10); at !== -1; at = bytes.indexOf(10, start)) {
      yield Buffer.concat([...rest, bytes.subarray(start, at)]).toString()
      rest = []
      start = at + 1
    }
    if (start < bytes.length) rest.push(Buffer.from(bytes.subarray(start)))
  }
  if (rest.length > 0) throw new Error('the snapshot ends within a line')
}
