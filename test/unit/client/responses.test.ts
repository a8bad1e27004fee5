import assert from 'node:assert/strict'
import { test } from 'node:test'
import { containerShape, containersShape, infoShape } from '../../../src/client/responses.js'
import { readResponse } from '../../../src/client/transport.js'

test("an engine's response may omit fields, use null for empty ones, and have extra fields", () => {
  const response = [{ Id: 'a', Labels: null, NetworkSettings: null, Ports: [{ Type: 'tcp' }] }, { Id: 'b' }]
  assert.deepEqual(readResponse(containersShape, 'GET /containers/json', JSON.stringify(response)), response)
})

test('the error for an unexpected engine response names the call and the field', () => {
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
