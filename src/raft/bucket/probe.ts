import { asError } from '../../env/as-error.js'
import type { Env } from '../../env/env.js'
import { newId } from '../../env/id.js'
import type { ObjectStore, ObjectVersion } from './object.js'

const rounds = 3
const writersPerRound = 4

/** The store has done something that could give a swarm two leaders. */
export class UnsafeStoreError extends Error {
  override readonly name = 'UnsafeStoreError'
}

const refusesText = 'the bucket refuses writes with a correct If-Match'
export const ignoresIfMatchText = 'the bucket ignores If-Match, so two writers could overwrite each other'

/**
 * Tests a store's conditional writes on a temporary object. Some servers accept the condition and ignore it, such as
 * `rclone serve s3`. Others check it without a lock, which only racing writes reveal.
 * @throws {UnsafeStoreError} if the store fails the test; the store's own errors.
 */
export async function probeStore(env: Env, store: ObjectStore): Promise<void> {
  const name = `probe-${newId(env)}`
  if (!(await store.write(name, 'created\n', undefined)))
    throw new UnsafeStoreError('the bucket refuses to create an object with If-None-Match')
  try {
    const { etag } = await readBack(store, name, 'created\n')
    if (!(await store.write(name, 'changed\n', etag))) throw new UnsafeStoreError(refusesText)
    if (await store.write(name, 'outdated\n', etag)) throw new UnsafeStoreError(ignoresIfMatchText)
    let current = await readBack(store, name, 'changed\n')
    for (let round = 1; round <= rounds; round++) current = await race(store, name, current, round)
    if (await store.write(name, 'created again\n', undefined))
      throw new UnsafeStoreError('the bucket ignores If-None-Match, so a late write could erase its votes')
  } finally {
    await store.remove(name).catch((error: unknown) => {
      env.log.warn({ err: error, object: name }, 'could not delete a temporary object from the bucket')
    })
  }
}

/** Lets several writers replace the same version at once. Exactly one may succeed. Returns the winner's version. */
async function race(store: ObjectStore, name: string, { etag }: ObjectVersion, round: number) {
  const texts = Array.from({ length: writersPerRound }, (_, writer) => `round ${round}, writer ${writer}\n`)
  // A store may turn the losers away with an error, such as "slow down". Reading back shows whether they wrote anyway.
  const outcomes = await Promise.all(texts.map((text) => store.write(name, text, etag).catch(asError)))
  const [winner, ...others] = texts.filter((_, writer) => outcomes[writer] === true)
  if (winner === undefined)
    throw outcomes.find((outcome) => outcome instanceof Error) ?? new UnsafeStoreError(refusesText)
  if (others.length > 0) throw new UnsafeStoreError(ignoresIfMatchText)
  return readBack(store, name, winner)
}

async function readBack(store: ObjectStore, name: string, written: string): Promise<ObjectVersion> {
  const object = await store.read(name)
  if (object?.text !== written) throw new UnsafeStoreError('the bucket does not return what was last written')
  return object
}
