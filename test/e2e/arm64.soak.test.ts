import assert from 'node:assert/strict'
import { relative } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Arm64Machine } from '../lib/arm64-machine.js'
import { needs } from '../lib/needs.js'

/** Tests of Skep's system calls. `e2e/nfs` runs real tasks. */
const files = process.env['SKEP_TEST_ARM64']?.split(',') ?? [
  'contract/netlink',
  'contract/kernel',
  'contract/ruleset',
  'contract/peer-uid',
  'contract/dataplane',
  'contract/dns',
  'unit/worker/transfer/archive',
  'e2e/nfs.soak',
]

test("on Debian's kernel for arm64", { skip: needs('arm64', 'packages') }, async (t) => {
  const machine = await Arm64Machine.boot()
  t.after(() => machine.stop())
  const versions = await machine.run('uname -rm; node -p "process.version + process.arch"; dockerd --version')
  assert.match(versions, /aarch64\nv[\d.]+arm64\n/)
  t.diagnostic(versions)

  for (const file of files) {
    await t.test(file, async (t) => {
      const path = relative('.', fileURLToPath(new URL(`../${file}.test.js`, import.meta.url)))
      const output = await machine.run(
        `cd /project; SKEP_TEST_REQUIRE=netns,nftables,wireguard,sctp,engine,nfs node ${path}`,
      )
      const [, passed] = /^ℹ pass ([1-9]\d*)$/m.exec(output) ?? assert.fail(output)
      assert.match(output, /^ℹ skipped 0$/m)
      t.diagnostic(`${passed} passed`)
    })
  }
})
