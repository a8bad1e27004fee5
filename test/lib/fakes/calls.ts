import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { Type } from 'typebox'
import { connectionPair } from '../../../src/env/connection-pair.js'
import type { Env } from '../../../src/env/env.js'
import { FrameType } from '../../../src/wire/rpc/channel.js'
import {
  CallClient,
  CallServer,
  defineCall,
  megabytes,
  untrustedPeer,
  type Call,
  type CallContext,
  type Callee,
  type Caller,
  type Handler,
  type Sender,
} from '../../../src/wire/rpc/index.js'
import { realEnv } from '../cluster/real-env.js'

const aManagerCaller: Caller = {
  identity: { nodeId: 'm1', role: 'manager', clusterId: 'c' },
  remoteAddress: '10.0.0.1',
  isForwarded: false,
}
export const managerSender: Sender = { isAnonymous: false, identify: () => aManagerCaller }

/** Returns the context for calling a handler directly. */
export const aCallContext = (): CallContext => ({
  caller: aManagerCaller,
  input: Readable.from([]),
  signal: new AbortController().signal,
})

/** Returns a node that serves `handlers` in memory. Its limits of time use `env`. */
export function calleeServing(name: string, handlers: readonly Handler[], env: Env = realEnv): Callee {
  const server = new CallServer(env, handlers)
  const connect = () => {
    const [near, far] = connectionPair()
    void server.serve(far, managerSender)
    return Promise.resolve(near)
  }
  return new CallClient(env).to(untrustedPeer(name, name, connect))
}

/** Returns a node that no call reaches. */
export function unreachableCallee(name: string, reason: string): Callee {
  return new CallClient(realEnv).to(untrustedPeer(name, name, () => Promise.reject(new Error(reason))))
}

/** Returns managers whose replies come from `reply`, unchecked. */
export function managersReplying(
  reply: (name: string, request: unknown) => Promise<unknown>,
): Pick<Callee, 'call'> {
  return { call: ({ name }, request) => reply(name, request) as Promise<never> }
}

/** Defines a call that accepts any request and reply. A busy machine cannot make it time out. */
export function looseCall(name: string, more: Partial<Omit<Call, 'request' | 'reply'>> = {}) {
  return defineCall({
    name,
    callers: 'anyone',
    servedBy: 'manager',
    request: Type.Unknown(),
    reply: Type.Unknown(),
    limits: { requestBytes: 8 * megabytes, replyBytes: megabytes, timeoutMs: 60_000, perPeer: 100 },
    ...more,
  })
}

/** Encodes a frame. @param length the length that its header claims. */
export function frameBytes(
  type: number,
  payload: string | Buffer,
  length = Buffer.byteLength(payload),
): Buffer {
  const header = Buffer.alloc(5)
  header.writeUInt8(type)
  header.writeUInt32BE(length, 1)
  return Buffer.concat([header, Buffer.from(payload)])
}

/** The first bytes on a connection for calls. */
export const callPreface = (path = '/call'): Buffer =>
  Buffer.from(`GET ${path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: skep-call\r\n\r\n`)

/** Encodes a call with any bytes as its request. */
export const callBytes = (name: string, request: string | Buffer): Buffer =>
  Buffer.concat([
    frameBytes(FrameType.Message, JSON.stringify({ name })),
    frameBytes(FrameType.Message, request),
  ])

const isCall = (value: unknown): value is Call =>
  typeof value === 'object' && value !== null && 'servedBy' in value && 'limits' in value

/** Returns the table of calls: each call that a file in `src` defines and exports, alone or in an object. */
export async function allCalls(): Promise<readonly Call[]> {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !file.startsWith('wire/rpc/'))
    .filter((file) => /\bdefine(Node)?Call\(/.test(readFileSync(join('src', file), 'utf8')))
  const calls: Call[] = []
  for (const file of files.sort()) {
    const exported = Object.values((await import(`../../../src/${file.replace(/\.ts$/, '.js')}`)) as object)
    const found = exported
      .flatMap((value: unknown) => (isCall(value) ? value : Object.values(value ?? {})))
      .filter(isCall)
    if (found.length === 0) throw new Error(`src/${file} must export the calls that it defines`)
    calls.push(...found)
  }
  return calls
}
