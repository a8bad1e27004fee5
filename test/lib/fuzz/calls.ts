import { FrameType } from '../../../src/wire/rpc/channel.js'
import { callBytes, callPreface, frameBytes } from '../fakes/calls.js'
import { below, mutateJson, pick, randomBytes } from './mutations.js'
import type { StreamProtocol } from './stream-attacks.js'

/** Returns the fuzzing protocol for a port that serves calls. @param samples valid requests, by the name of their call. */
export function callProtocol(samples: Readonly<Record<string, unknown>>): StreamProtocol {
  const calls = Object.entries(samples)
  const [name = '', request] = calls[0] ?? []
  const head = frameBytes(FrameType.Message, JSON.stringify({ name }))
  return {
    grammar: (random) => {
      const [called, valid] = pick(random, calls)
      const origin = { identity: { nodeId: 'n', role: 'manager', clusterId: 'c' }, remoteAddress: 'a' }
      const frames = pick(random, [
        callBytes(called, JSON.stringify(valid)),
        callBytes(called, JSON.stringify(mutateJson(random, valid)) ?? ''),
        frameBytes(FrameType.Message, JSON.stringify(mutateJson(random, { name: called, origin })) ?? ''),
        Buffer.concat([head, frameBytes(below(random, 6), randomBytes(random, below(random, 200)))]),
      ])
      return Buffer.concat([callPreface(pick(random, ['/call', '/call', '/call', '/tunnel?a'])), frames])
    },
    endless: {
      calls: [callPreface(), callBytes(name, JSON.stringify(request))],
      'empty frames': [callPreface(), frameBytes(FrameType.Message, '')],
      request: [Buffer.concat([callPreface(), head, frameBytes(FrameType.Message, '', 100_000_000)]), ' '],
    },
  }
}
