import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  containerShape,
  containersShape,
  infoShape,
  readResponse,
} from '../../../../src/worker/engine/responses.js'

test("an engine's answer may lack members, have null for empty ones, and have more than Skep reads", () => {
  const response = [{ Id: 'a', Labels: null, NetworkSettings: null, Ports: [{ Type: 'tcp' }] }, { Id: 'b' }]
  assert.deepEqual(readResponse(containersShape, 'GET /containers/json', JSON.stringify(response)), response)
})

test('an unexpected answer of an engine names the call and the member', () => {
  const read = (json: string) => () => readResponse(infoShape, 'GET /info', json)
  assert.throws(read('{"NCPU":"4"}'), {
    code: 'Unknown',
    message: 'the container engine gave an unexpected response to GET /info: /NCPU must be number',
  })
  assert.throws(read('<html>'), {
    message: 'the container engine gave an unexpected response to GET /info: it is not JSON',
  })
  assert.throws(
    () => readResponse(containerShape, 'GET /containers/a/json', '{"Id":"a"}'),
    /must have required/,
  )
})
