import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CommandError } from '../../../../src/worker/dataplane/apply/command-runner.js'
import { Ruleset } from '../../../../src/worker/dataplane/apply/ruleset.js'
import { nftChain } from '../../../../src/worker/dataplane/plan/nft.js'
import { silentLog } from '../../../../src/env/log.js'
import { ScriptedPrograms } from './scripted-programs.js'

test('a table that somebody deletes right after it was loaded is reported as missing', async () => {
  const runner = {
    run: async (program: string, args: readonly string[], input = '') => {
      if (program === 'unshare') return input
      if (!args.includes('list')) return ''
      throw new CommandError(program, 'exit code 1', 1, 'Error: No such file or directory')
    },
  }
  const ruleset = new Ruleset(undefined, runner, silentLog)
  await ruleset.load(nftChain('sk_svc-web', ['accept']))
  assert.deepEqual(await ruleset.differences(), ['missing nftables table inet skep'])
})

test('rules that cannot be compared are loaded again', async () => {
  const scripts: string[] = []
  const runner = {
    run: async (program: string, _: readonly string[], input = '') => {
      if (program === 'unshare') throw new CommandError(program, 'exit code 1', 1, 'No space left on device')
      scripts.push(input)
      return ''
    },
  }
  const ruleset = new Ruleset(undefined, runner, silentLog)
  const body = nftChain('sk_svc-web', ['accept'])
  await ruleset.load(body)
  assert.deepEqual(await ruleset.differences(), [])
  await ruleset.load(body)
  assert.deepEqual(scripts, [scripts[0], scripts[0]])
})

const [accepting, dropping] = [nftChain('sk_in', ['accept']), nftChain('sk_in', ['drop'])]

test('the whole table is replaced at first, and after a failure or a removal', async () => {
  const runner = new ScriptedPrograms()
  const ruleset = new Ruleset(undefined, runner, silentLog)
  const load = async (body: string) => {
    await ruleset.load(body)
    return runner.take(/chain/).map((script) => (script.includes('delete table') ? 'replace' : 'update'))
  }
  assert.deepEqual(
    [await load(accepting), await load(dropping), await load(`\n${dropping}`)],
    [['replace'], ['update'], []],
  )
  runner.outputs['nft'] = new Error('refused')
  await assert.rejects(ruleset.load(accepting), /refused/)
  runner.outputs['nft'] = ''
  runner.take()
  assert.deepEqual(await load(dropping), ['replace'])
  await ruleset.remove()
  assert.deepEqual([await load(dropping), ruleset.transactions], [['replace'], 5])
})

test('the expected listing is produced once for each load, and not for an empty table', async () => {
  const runner = new ScriptedPrograms({ 'unshare --net': accepting, 'nft list table ip skep': accepting })
  const ruleset = new Ruleset(undefined, runner, silentLog, 'ip skep')
  const compare = async () => [await ruleset.differences(), runner.take(/^unshare/).length]
  ruleset.assumeEmpty()
  assert.deepEqual(await compare(), [['foreign nftables chain sk_in'], 0])
  await ruleset.load(accepting)
  assert.deepEqual(await compare(), [[], 1])
  await ruleset.load(accepting)
  assert.deepEqual(await compare(), [[], 0])
  for (const error of [new CommandError('nft', '', 1, 'not permitted'), new Error('No such file')]) {
    runner.outputs['nft list table ip skep'] = error
    await assert.rejects(ruleset.differences(), error)
  }
})
