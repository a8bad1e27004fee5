import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { withNodePlatform } from '../../../../src/cli/deploy/node-platform.js'
import { exampleWorkflow } from '../../../lib/clients/workflow.js'
import { replyTo } from '../../../lib/api/replies.js'

async function listArguments(architectures: readonly string[], ...args: string[]) {
  const nodes = architectures.map((Architecture) => ({
    Description: { Platform: { OS: 'linux', Architecture } },
  }))
  const api = { json: () => Promise.resolve(replyTo('GET /nodes', nodes)) }
  const call = { args, variables: {}, input: '', directory: '.' }
  const build = {
    service: 'web',
    image: 'web',
    tags: [],
    pull: 'never',
    buildxKey: undefined,
    dockerfile: undefined,
    call,
  } as const
  return (await withNodePlatform(api, [build]))[0]?.call.args
}

test('a deployer builds for the platform that the nodes share, unless the file names one', async () => {
  assert.deepEqual(await listArguments(['aarch64', 'arm64'], '.'), ['--platform=linux/arm64', '.'])
  assert.deepEqual(await listArguments(['armv7l'], '.'), ['--platform=linux/arm/v7', '.'])
  assert.deepEqual(await listArguments(['aarch64', 'x86_64'], '.'), ['.'])
  assert.deepEqual(await listArguments(['aarch64'], '--platform=linux/386', '.'), [
    '--platform=linux/386',
    '.',
  ])
})

test("the workflow for arm64 servers runs on arm64, and only production's job has its credential", () => {
  const { jobs } = parse(exampleWorkflow) as { jobs: Record<string, Record<string, unknown>> }
  assert.deepEqual(
    Object.values(jobs).map((job) => [
      job['runs-on'],
      job['environment'],
      JSON.stringify(job).includes('secrets.SKEP_CONTEXT'),
    ]),
    [
      ['ubuntu-24.04-arm', 'production', true],
      ['ubuntu-24.04-arm', undefined, false],
    ],
  )
})
