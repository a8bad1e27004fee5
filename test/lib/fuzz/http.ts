import { below, mutateJson, pick, randomBytes, type Grammar, type Random } from './mutations.js'
import type { StreamProtocol } from './stream-attacks.js'

/** A valid request. */
export interface HttpSample {
  /** The method and path, such as `GET /info`. */
  readonly line: string
  /** Header lines, as `Name: value`. */
  readonly headers?: readonly string[]
  readonly body?: unknown
  /** Makes the request a WebSocket that sends these messages as JSON. */
  readonly messages?: readonly unknown[]
}

const webSocket = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==',
]
const oddHeaders = [
  'Content-Length: 99999999999',
  'Content-Length: -1',
  'Transfer-Encoding: chunked',
  'Expect: 100-continue',
  'Expect: x',
  'Connection: Upgrade\r\nUpgrade: tcp',
  'Connection: Upgrade\r\nUpgrade: h2c',
  'Connection: close',
  'Host: [',
  'Origin: null',
  'Content-Type: ;',
  'X-Registry-Auth: bnVsbA',
  'Sec-WebSocket-Protocol: ,',
  'Trailer: a',
]
const oddMethods = ['HEAD', 'CONNECT', 'OPTIONS', 'PUT', 'PRI']
const oddEndings = [
  '/',
  '/%',
  '/\xff',
  '?%',
  '?filters=null',
  '?filters={"label":["constructor"],"__proto__":{"toString":true}}',
  '?__proto__=a&constructor=b',
  '?filters={"a":[1]}',
  '?since=1e999&tail=-1',
  '?a=1'.repeat(2000),
]

function head({ line, headers = [], messages }: HttpSample, ...more: readonly string[]): string {
  const all = ['Host: localhost', ...headers, ...(messages === undefined ? [] : webSocket), ...more]
  return `${line} HTTP/1.1\r\n${all.join('\r\n')}\r\n\r\n`
}

/**
 * Encodes a client's WebSocket frame with an all-zero mask.
 * @param first the byte with the flags and the opcode.
 */
function frame(first: number, payload: Buffer): Buffer {
  const { length } = payload
  const size = length < 126 ? [0x80 | length] : [0xfe, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(first, ...size, 0, 0, 0, 0), payload])
}

/** The bytes of a request. @param text replaces the sample's body. */
export function httpRequest(sample: HttpSample, text = JSON.stringify(sample.body) ?? ''): Buffer {
  const about =
    text === '' ? [] : ['Content-Type: application/json', `Content-Length: ${Buffer.byteLength(text)}`]
  const frames = (sample.messages ?? []).map((message) => frame(0x81, Buffer.from(JSON.stringify(message))))
  return Buffer.concat([Buffer.from(head(sample, ...about), 'latin1'), Buffer.from(text), ...frames])
}

function mutate(random: Random, sample: HttpSample): Buffer {
  const { line, headers = [], body, messages } = sample
  if (body !== undefined && random() < 0.6) return httpRequest({ ...sample, body: mutateJson(random, body) })
  if (messages !== undefined && random() < 0.7) {
    const more = [mutateJson(random, pick(random, messages))]
    const odd = frame(below(random, 256), randomBytes(random, below(random, 200)))
    return Buffer.concat([
      httpRequest({ ...sample, messages: [...messages, ...more] }),
      ...(random() < 0.5 ? [odd] : []),
    ])
  }
  return httpRequest(
    pick(random, [
      sample,
      { ...sample, headers: [...headers, pick(random, oddHeaders)] },
      { ...sample, line: line.replace(/^\w+/, pick(random, oddMethods)) },
      { ...sample, line: `${line}${pick(random, oddEndings)}` },
    ]),
  )
}

/**
 * Returns the fuzzing protocol for an HTTP server that accepts these requests. The first GET and POST are also repeated
 * endlessly.
 */
export function httpProtocol(samples: readonly HttpSample[]): StreamProtocol {
  const grammar: Grammar = (random) => mutate(random, pick(random, samples))
  const [first = { line: 'GET /' }] = samples
  const post = samples.find(({ line }) => line.startsWith('POST')) ?? first
  const socket = samples.find(({ messages }) => messages !== undefined)
  const upgrade = ['Connection: Upgrade', 'Upgrade: tcp']
  return {
    grammar,
    endless: {
      requests: ['', httpRequest(first)],
      'requests without a host': ['', 'GET / HTTP/1.1\r\n\r\n'],
      'requests for an upgrade': ['', head(first, ...upgrade)],
      expectations: ['', head(first, 'Expect: x')],
      headers: [`${first.line} HTTP/1.1\r\n`, 'a: b\r\n'],
      body: [head(post, 'Content-Length: 100000000'), ' '],
      'body of an upgrade': [head(post, ...upgrade, 'Content-Length: 100000000'), ' '],
      'small chunks': [head(post, 'Transfer-Encoding: chunked'), '1\r\n \r\n'],
      ...(socket && {
        pings: [httpRequest(socket), frame(0x89, Buffer.alloc(100))],
        fragments: [
          Buffer.concat([httpRequest(socket), frame(0x01, Buffer.of(32))]),
          frame(0, Buffer.of(32)),
        ],
      }),
    },
  }
}
