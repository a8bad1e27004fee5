import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dummyTemplateContext, expandContainerSpec } from '../../../../src/model/services/template.js'
import { buildContainerConfig } from '../../../../src/worker/executor/container-config.js'
import { dependencies, task } from './builders.js'

const Secrets = [{ SecretID: 'id', File: { Name: 'db' } }]
const expand = (value: string, data: string) =>
  buildContainerConfig(task({ Env: [`A=${value}`], Secrets }), {
    ...dependencies,
    secret: () => ({ name: 'shop_db', data: Buffer.from(data) }),
  }).Env

test('a variable gets a secret as it is, without one final newline', () => {
  assert.deepEqual(expand('app:{{secret "db"}}@{{.Task.Slot}}', '{{x}}\n\n'), ['A=app:{{x}}\n@2'])
})

test('no error quotes the secret', () => {
  const refused = (reason: RegExp) => (error: Error) =>
    reason.test(error.message) && !/sesame/.test(error.message)
  assert.throws(() => expand('{{secret "db"}}', 'sesame\0'), refused(/shop_db is not text/))
  assert.throws(() => expand('{{secret "db" | secret}}', 'sesame'), refused(/only plain placeholders/))
})

test('a manager refuses a secret that the service lacks, and one outside a variable', () => {
  assert.throws(
    () => expandContainerSpec({ Env: ['A={{secret "other"}}'], Secrets }, dummyTemplateContext),
    /no secret with the target other/,
  )
  assert.throws(
    () => expandContainerSpec({ Hostname: '{{secret "db"}}', Secrets }, dummyTemplateContext),
    /"secret" not defined/,
  )
})
