// Generates clients from the OpenAPI document and runs a session with each: `npm run sdks -- [NAME...]`.
import { needs } from '../../../lib/needs.js'
import { clients, tryClient, type Client } from './clients.js'

const names = process.argv.slice(2)
const desired = clients.filter(({ name }) => names.length === 0 || names.includes(name))
if (desired.length === 0) throw new Error(`known clients: ${clients.map(({ name }) => name).join(', ')}`)

const counts = { passed: 0, failed: 0, skipped: 0 }
for (const client of desired) {
  const startMs = performance.now()
  const [result, details] = await outcomeOf(client)
  counts[result]++
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
  console.log(`${client.name.padEnd(10)} ${result} after ${seconds} s${details}`)
}
console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`)
process.exitCode = counts.failed === 0 ? 0 : 1

async function outcomeOf(client: Client): Promise<[keyof typeof counts, details: string]> {
  const lacking = needs(...client.needs)
  if (lacking !== false) return ['skipped', `: ${lacking}`]
  try {
    await tryClient(client)
    return ['passed', '']
  } catch (error) {
    return ['failed', `: ${String(error)}`]
  }
}
