import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { compareVersions } from '../../../src/model/api-version.js'
import { SwarmError, type ErrorCode } from '../../../src/model/errors.js'
import { Filters } from '../../../src/model/filters.js'
import { httpStatus } from '../../../src/routes/http/errors.js'
import { stringifyExact } from '../../../src/routes/convert/json.js'
import {
  parseLenientBoolean,
  parseObjectVersion,
  parseQuery,
  parseRotateFlag,
  parseStrictBoolean,
} from '../../../src/routes/http/query.js'
import { splitVersion } from '../../../src/routes/http/versions.js'

describe('versions', () => {
  test('compare number by number', () => {
    const sorted = ['1.9', '1.10', '1.41', '1.41.5', '9']
    for (let at = 1; at < sorted.length; at++) {
      assert.ok(compareVersions(sorted[at - 1] ?? '', sorted[at] ?? '') < 0, sorted[at])
    }
    assert.equal(compareVersions('1.41', '1.41.0'), 0)
  })

  test('are an optional path prefix', () => {
    assert.deepEqual(splitVersion('/v1.41/nodes?a=/v2/x'), { version: '1.41', path: '/nodes?a=/v2/x' })
    assert.deepEqual(splitVersion('/nodes'), { version: '1.56', path: '/nodes' })
    assert.deepEqual(splitVersion('/vfoo/nodes'), { version: '1.56', path: '/vfoo/nodes' })
    assert.deepEqual(splitVersion('http://host:1/v1.30/info'), { version: '1.30', path: '/info' })
  })
})

describe('query parameters', () => {
  test('the first value of a repeated parameter wins', () => {
    assert.equal(parseQuery('a=1&a=2&b=%20x+y').a, '1')
    assert.equal(parseQuery('a=1&a=2&b=%20x+y').b, ' x y')
    assert.equal(parseQuery('__proto__=1').__proto__, '1')
  })

  test('lenient booleans are true unless plainly false', () => {
    for (const value of ['', '0', 'no', 'False', 'NONE']) {
      assert.equal(parseLenientBoolean({ force: value }, 'force'), false, value)
    }
    for (const value of ['1', 'yes', 'zz']) assert.equal(parseLenientBoolean({ force: value }, 'force'), true)
    assert.equal(parseLenientBoolean({ force: undefined }, 'force'), false)
  })

  test('strict booleans accept the same values as Go', () => {
    for (const value of ['1', 't', 'T', 'TRUE', 'true', 'True']) {
      assert.equal(parseStrictBoolean({ status: value }, 'status'), true)
    }
    for (const value of ['0', 'f', 'F', 'FALSE', 'false', 'False', '']) {
      assert.equal(parseStrictBoolean({ status: value }, 'status'), false)
    }
    assert.throws(() => parseStrictBoolean({ status: 'zz' }, 'status'), {
      message: 'invalid value for status: zz: strconv.ParseBool: parsing "zz": invalid syntax',
    })
    assert.throws(() => parseRotateFlag({ rotateWorkerToken: 'maybe' }, 'rotateWorkerToken'), {
      message: 'invalid value for rotateWorkerToken: maybe',
    })
  })

  test('versions of objects are uint64', () => {
    assert.equal(parseObjectVersion({ version: '12' }, 'service'), 12)
    for (const [value, fault] of [
      ['', 'parsing "": invalid syntax'],
      ['abc', 'parsing "abc": invalid syntax'],
      ['-1', 'parsing "-1": invalid syntax'],
      ['18446744073709551616', 'parsing "18446744073709551616": value out of range'],
    ] as const) {
      assert.throws(() => parseObjectVersion({ version: value }, 'node'), {
        message: `invalid node version '${value}': strconv.ParseUint: ${fault}`,
      })
    }
  })
})

describe('filters', () => {
  const parse = (value: unknown, accepted?: readonly string[]) =>
    Filters.parse({ filters: typeof value === 'string' ? value : JSON.stringify(value) }, accepted)

  test('are parsed in both formats, and their booleans are ignored', () => {
    assert.deepEqual(parse({ id: { a: true, b: false } }).get('id'), ['a', 'b'])
    assert.deepEqual(parse({ id: ['a', 'b', 'a'] }).get('id'), ['a', 'b'])
    assert.deepEqual(parse('').get('id'), [])
    assert.deepEqual(parse('null').get('id'), [])
  })

  test('are rejected if they are malformed', () => {
    for (const value of ['zz', '5', '[]', '{"id":5}', '{"id":[1]}', '{"id":{"a":1}}']) {
      assert.throws(() => parse(value), { message: 'invalid filter', code: 'InvalidArgument' }, value)
    }
    assert.throws(() => parse({ zz: ['a'] }, ['id']), { message: "invalid filter 'zz'" })
  })

  test('labels must all match', () => {
    const labels = { a: '1', b: '' }
    for (const [desired, expected] of [
      [['a'], true],
      [['a=1'], true],
      [['a='], true],
      [['a=2'], false],
      [['a', 'b'], true],
      [['a', 'c'], false],
      [['toString'], false],
      [[], true],
    ] as const) {
      assert.equal(parse({ label: desired }).allowsLabels('label', labels), expected, desired.join())
    }
  })

  test('enumerated values are case-insensitive, and empty ones are ignored', () => {
    assert.deepEqual(parse({ role: ['Manager', ''] }).words('role', ['manager']), ['manager'])
    assert.throws(() => parse({ role: ['a'] }).words('role', ['manager']), {
      message: "Invalid role filter: 'a'",
      code: 'Unknown',
    })
  })
})

test('each error code maps to its HTTP status', () => {
  const expected: Record<ErrorCode, number> = {
    InvalidArgument: 400,
    FailedPrecondition: 400,
    OutOfRange: 400,
    Unauthenticated: 401,
    PermissionDenied: 403,
    NotFound: 404,
    AlreadyExists: 409,
    ResourceExhausted: 429,
    Unimplemented: 501,
    Unavailable: 503,
    DeadlineExceeded: 500,
    Aborted: 409,
    Internal: 500,
    Unknown: 500,
  }
  for (const [code, status] of Object.entries(expected)) {
    assert.equal(httpStatus(new SwarmError(code as ErrorCode, 'x')), status, code)
  }
  assert.equal(httpStatus(new TypeError('x')), 500)
  assert.equal(httpStatus('x'), 500)
})

test('large integers are written with exact digits, within the range that Go can parse', () => {
  assert.equal(
    stringifyExact({ a: 2 ** 57, b: [Number('9223372036854775807')] }),
    '{"a":144115188075855872,"b":[9223372036854775807]}',
  )
  assert.equal(stringifyExact({ a: Number('18446744073709551615') }), '{"a":18446744073709551615}')
  assert.equal(stringifyExact({ a: -(2 ** 63) }), '{"a":-9223372036854775808}')
  assert.equal(stringifyExact({ a: 1e18, b: undefined, c: null }), '{"a":1000000000000000000,"c":null}')
  assert.equal(stringifyExact({ a: '12345678901234567890<>&' }), '{"a":"12345678901234567890<>&"}')
})
