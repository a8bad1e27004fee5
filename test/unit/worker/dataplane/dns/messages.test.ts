import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode, type RecordType } from 'dns-packet'
import {
  getResponseCode,
  errorResponse,
  rcode,
  readQuery,
  recordsResponse,
} from '../../../../../src/worker/dataplane/dns/server/messages.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'

function message(name: string, type: RecordType = 'A', udpPayloadSize?: number): Buffer {
  const opt = { name: '.', extendedRcode: 0, ednsVersion: 0, flags: 0, flag_do: false, options: [] }
  const additionals = udpPayloadSize === undefined ? [] : [{ ...opt, type: 'OPT' as const, udpPayloadSize }]
  return encode({ id: 7, flags: 0x100, questions: [{ type, name }], additionals })
}

function queryIn(bytes: Buffer) {
  const query = readQuery(bytes)
  assert.ok(query !== undefined && !Buffer.isBuffer(query))
  return query
}

const respond = (bytes: Buffer, values: readonly string[]) =>
  decode(recordsResponse(queryIn(bytes), values, queryIn(bytes).udpSize))

test('a response keeps the letter case of the question, and forbids caching', () => {
  assert.equal(queryIn(message('Web.Shop')).name, 'web.shop')
  for (const [type, data] of [
    ['A', '10.0.1.2'],
    ['AAAA', 'fd00::2'],
    ['PTR', 'web.1.shop'],
  ] as const) {
    const response = respond(message('Web', type), [data])
    assert.deepEqual(response.answers, [{ name: 'Web', type, ttl: 0, class: 'IN', flush: false, data }])
    assert.ok(
      response.id === 7 && response.flag_qr && response.flag_ra && response.flag_rd && !response.flag_tc,
    )
  }
})

test('a response fits one address into every 16 bytes of the client’s size limit', () => {
  const addresses = Array.from({ length: 600 }, (_, n) => `10.0.${n >> 8}.${n % 256}`)
  for (const [size, count] of [
    [undefined, 30],
    [1, 30],
    [512, 30],
    [1232, 75],
    [8192, 510],
  ] as const) {
    const query = message('tasks.web', 'A', size)
    const { answers, flag_tc } = respond(query, addresses)
    assert.deepEqual([answers?.length, flag_tc], [count, true])
    assert.equal(respond(query, addresses.slice(0, count)).flag_tc, false)
  }
})

test('a name that is invalid in DNS is omitted', () => {
  for (const name of ['a..b', 'a'.repeat(64), `${'a.'.repeat(128)}b`]) {
    assert.deepEqual(respond(message('x', 'PTR'), [name]).answers, [])
  }
})

test('malformed queries get an error, and responses are ignored', () => {
  const good = message('web')
  const malformed = [
    good.subarray(0, 15),
    good.subarray(0, -1),
    Buffer.concat([good.subarray(0, 12), Buffer.alloc(400, 'c00c', 'hex')]),
    Buffer.concat([good, Buffer.alloc(65_000)]),
    message('a.'.repeat(128)),
  ]
  for (const result of malformed.map(readQuery))
    assert.equal(Buffer.isBuffer(result) && getResponseCode(result), rcode.formatError)
  assert.equal(readQuery(errorResponse(queryIn(good), rcode.refused)), undefined)
})

test('every damaged query is dropped or gets a well-formed response', () => {
  const env = new SimulatedEnv()
  for (let round = 0; round < 20_000; round++) {
    const bytes = message('tasks.web', 'A', 1232)
    for (let flips = 0; flips < 3; flips++) bytes[env.randomInt(bytes.length)] = env.randomInt(256)
    const query = readQuery(bytes.subarray(0, env.randomInt(2 * bytes.length)))
    if (query !== undefined) decode(Buffer.isBuffer(query) ? query : errorResponse(query, rcode.nameError))
  }
})

test('a query is accepted up to each limit of the format, and refused beyond it', () => {
  const good = message('web')
  const withByte = (at: number, value: number) => Buffer.from(good).fill(value, at, at + 1)
  const nameOf = (length: number) => `${`${'a'.repeat(63)}.`.repeat(3)}${'a'.repeat(length - 192)}`
  for (const [what, bytes, expected] of [
    ['the longest name', message(nameOf(253)), 'A'],
    ['a longer name', message(nameOf(254)), rcode.formatError],
    ['a long label', message('a'.repeat(64)), rcode.formatError],
    ['the longest message', Buffer.concat([good], 4096), 'A'],
    ['only a header', good.subarray(0, 12), rcode.formatError],
    ['half a header', good.subarray(0, 11), undefined],
    ['two questions', withByte(5, 2), rcode.formatError],
    ['an update', withByte(2, 5 << 3), rcode.notImplemented],
    ['the class CH', withByte(good.length - 1, 3), 'other'],
    ['TXT', message('web', 'TXT'), 'other'],
    ['MX', message('web', 'MX'), 'MX'],
  ] as const) {
    const result = readQuery(bytes)
    assert.equal(Buffer.isBuffer(result) ? getResponseCode(result) : result?.type, expected, what)
  }
})

test('only an OPT record raises the size limit, and not beyond that of a datagram', () => {
  const sizeWith = (hex: string) => queryIn(Buffer.concat([message('web'), Buffer.from(hex, 'hex')])).udpSize
  const records = ['0000291000', '000029ffff', '0100291000', '0000281000', '00002910']
  assert.deepEqual(records.map(sizeWith), [4096, 65_507, 512, 512, 512])
})

test('a response may fill the size limit, and hold the longest valid name', () => {
  const query = queryIn(message('web'))
  assert.equal(decode(recordsResponse(query, ['10.0.0.1'], query.head.length + 16)).flag_tc, false)
  const longest = `${`${'a'.repeat(63)}.`.repeat(3)}${'a'.repeat(61)}`
  assert.equal(respond(message('x', 'PTR'), [longest]).answers?.length, 1)
})
