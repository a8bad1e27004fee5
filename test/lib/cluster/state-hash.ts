import { createHash } from 'node:crypto'
import { tableNames } from '../../../src/model/objects.js'
import type { View } from '../../../src/store/schema.js'

/** Hashes all objects. Members at the same log index have the same hash, unless one of them has diverged. */
export function stateHash(view: View): string {
  const hash = createHash('sha256')
  for (const table of tableNames) {
    for (const object of view[table].list()) hash.update(`${table} ${JSON.stringify(object)}\n`)
  }
  return hash.digest('hex')
}
