import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { SavedGateway } from '../../../../src/worker/dataplane/saved-gateway.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { ipv4Gateway } from '../../../lib/network/gateway.js'

test("the engine's settings replace a damaged file", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-gateway-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'gateway.json')
  const start = () => new SavedGateway(new SimulatedEnv(), path, () => Promise.resolve())
  for (const text of ['', '{}', '{"Config":[{"Subnet":"x"}],"Options":{}}']) {
    writeFileSync(path, text)
    assert.equal(start().current, undefined)
    await start().open(ipv4Gateway.settings)
    assert.deepEqual(start().current, ipv4Gateway)
  }
})
