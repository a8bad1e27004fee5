import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProgramError } from '../../../../src/worker/dataplane/apply/programs.js'
import { Ruleset } from '../../../../src/worker/dataplane/apply/ruleset.js'
import { nftChain } from '../../../../src/worker/dataplane/plan/nft.js'
import { silentLog } from '../../../../src/env/log.js'

test('a table that somebody deletes right after it was loaded is reported as missing', async () => {
  const programs = {
    run: async (program: string, args: readonly string[], input = '') => {
      if (program === 'unshare') return input
      if (!args.includes('list')) return ''
      throw new ProgramError(program, 'exit code 1', 1, 'Error: No such file or directory')
    },
  }
  const ruleset = new Ruleset(undefined, programs, silentLog)
  await ruleset.load(nftChain('sk_svc-web', ['accept']))
  assert.deepEqual(await ruleset.differences(), ['missing nftables table inet skep'])
})

test('rules that cannot be compared are loaded again', async () => {
  const scripts: string[] = []
  const programs = {
    run: async (program: string, _: readonly string[], input = '') => {
      if (program === 'unshare') throw new ProgramError(program, 'exit code 1', 1, 'No space left on device')
      scripts.push(input)
      return ''
    },
  }
  const ruleset = new Ruleset(undefined, programs, silentLog)
  const body = nftChain('sk_svc-web', ['accept'])
  await ruleset.load(body)
  assert.deepEqual(await ruleset.differences(), [])
  await ruleset.load(body)
  assert.deepEqual(scripts, [scripts[0], scripts[0]])
})
