import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProgramError } from '../../../src/dataplane/apply/programs.js'
import { Ruleset } from '../../../src/dataplane/apply/ruleset.js'
import { nftChain } from '../../../src/dataplane/plan/nft.js'
import { silentLog } from '../../../src/env/log.js'

test('a table that somebody deletes right after it was loaded is reported as missing', async () => {
  const programs = {
    run: async (program: string, args: readonly string[]) => {
      if (!args.includes('list')) return ''
      throw new ProgramError(program, 'exit code 1', 1, 'Error: No such file or directory')
    },
  }
  const ruleset = new Ruleset(undefined, programs, silentLog)
  await ruleset.load(nftChain('sk_svc-web', ['accept']))
  assert.deepEqual(await ruleset.differences(), ['missing nftables table inet skep'])
})
