import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  containerShape,
  containersShape,
  infoShape,
  readAnswer,
} from '../../../../src/worker/engine/answers.js'

test("an engine's answer may lack members, have null for empty ones, and have more than Skep reads", () => {
  const answer = [{ Id: 'a', Labels: null, NetworkSettings: null, Ports: [{ Type: 'tcp' }] }, { Id: 'b' }]
  assert.deepEqual(readAnswer(containersShape, 'GET /containers/json', JSON.stringify(answer)), answer)
})

test('an unexpected answer of an engine names the call and the member', () => {
  const read = (json: string) => () => readAnswer(infoShape, 'GET /info', json)
  assert.throws(read('{"NCPU":"4"}'), {
    code: 'Unknown',
    message: 'the container engine gave an unexpected response to GET /info: /NCPU must be number',
  })
  assert.throws(read('<html>'), {
    message: 'the container engine gave an unexpected response to GET /info: it is not JSON',
  })
  assert.throws(
    () => readAnswer(containerShape, 'GET /containers/a/json', '{"Id":"a"}'),
    /must have required/,
  )
})
