import assert from 'node:assert/strict'
import { test } from 'node:test'
import { documented } from '../../lib/api/documented-responses.js'

const secret = {
  ID: 'ktnbjxoalbkvbvedmg1urrz8h',
  Version: { Index: 11 },
  CreatedAt: '2026-01-01T00:00:00Z',
  UpdatedAt: '2026-01-01T00:00:00Z',
  Spec: { Name: 'app-key', Labels: {} },
}

function responseWith(body: unknown, status = 200, type = 'application/json') {
  return { status, headers: { 'content-type': type }, text: JSON.stringify(body) }
}

test('the response checker accepts a response that matches the document', () => {
  const given = responseWith([secret])
  assert.equal(documented('GET', '/v1.41/secrets?filters=%7B%7D', given), given)
  documented('GET', '/secrets/app-key', responseWith(secret))
  documented('GET', '/secrets/app-key', responseWith({ message: 'secret app-key not found' }, 404))
})

const faults: Readonly<Record<string, readonly [RegExp, ReturnType<typeof responseWith>]>> = {
  'an unknown field': [/\/Colour is not documented: "red"/, responseWith({ ...secret, Colour: 'red' })],
  'an unknown field further down': [
    /\/Version\/Term is not documented: 3/,
    responseWith({ ...secret, Version: { Index: 11, Term: 3 } }),
  ],
  'a missing field': [/required properties.*CreatedAt/, responseWith({ ...secret, CreatedAt: undefined })],
  'a field of another type': [/\/ID must be string/, responseWith({ ...secret, ID: 7 })],
  'a time in another form': [
    /\/CreatedAt must match format/,
    responseWith({ ...secret, CreatedAt: 'yesterday' }),
  ],
  'another status': [/SecretInspect 201: the status is not documented/, responseWith(secret, 201)],
  'another media type': [/the type is text\/plain/, responseWith(secret, 200, 'text/plain')],
}

for (const [name, [message, given]] of Object.entries(faults)) {
  test(`the response checker rejects a response with ${name}`, () => {
    assert.throws(() => documented('GET', '/secrets/app-key', given), { message })
  })
}

test('the response checker rejects a body if none is documented', () => {
  assert.throws(
    () => documented('DELETE', '/secrets/app-key', responseWith({}, 204)),
    /a body is not documented/,
  )
})

test('the response checker validates every event of a stream', () => {
  const event = {
    Type: 'secret',
    Action: 'create',
    Actor: { ID: secret.ID, Attributes: {} },
    time: 1,
    timeNano: 1,
  }
  const stream = (...events: readonly object[]) => ({
    ...responseWith('', 200, 'application/jsonl'),
    text: events.map((each) => `${JSON.stringify(each)}\n`).join(''),
  })
  documented('GET', '/events', stream(event, event))
  assert.throws(
    () => documented('GET', '/events', stream(event, { ...event, Colour: 'red' })),
    /\/Colour is not documented/,
  )
})
