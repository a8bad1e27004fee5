import { test } from 'node:test'
import { needs } from '../../../lib/needs.js'
import { clients, tryClient } from './clients.js'

/**
 * Declares the test of one client. Each has its own file, and so its own timeout, because Go's first build also
 * compiles its library.
 */
export function testClient(name: 'typescript' | 'python' | 'go'): void {
  const client = clients.find((each) => each.name === name)
  if (client === undefined) throw new Error(`no client is called ${name}`)
  test(`a generated ${name} client runs a session`, { skip: needs(...client.needs) }, () => tryClient(client))
}
