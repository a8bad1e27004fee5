import { jsonWeight, logFrameHeader, maxJsonWeight } from '../../wire/index.js'

/**
 * Estimates how many milliseconds of the leader's time a node's message costs, for rate limiting. Measuring would not
 * work: a follower only relays most messages, and a busy manager would throttle well-behaved nodes.
 */

const megabyte = 1024 * 1024
/** Rate-limit charge per message, in ms of the leader's time. A message may cause a write and a response. */
const perMessage = 0.5
/** Rate-limit charge per byte, in ms. Message content may be written to the Raft log of every manager. */
const perByte = 50 / megabyte
const perJsonWeight = 0.002

/** Rate-limit charge per call, in ms of the leader's time. A call may sign a certificate and cause several writes. */
export const callCost = 2.5

export const bytesCost = (bytes: number): number => bytes * perByte

const weightCost = (text: string) => Math.min(jsonWeight(text), maxJsonWeight) * perJsonWeight

/**
 * Matches a node's ack of a network table update. Acks count less towards the rate limit, because nodes must send them.
 */
const networkAck = /^\{"type":"network-ack","revision":\d{1,16}\}$/
const perNetworkAck = 0.04
const perLogFrame = 0.02
/** Log data is charged this many times less than other data, because the manager only relays it. */
const logDiscount = 100
/** Rate-limit charge for the header of a log frame that covers 400 tasks. Any excess gets no `logDiscount`. */
const usualHeaderCost = 10

/**
 * Returns the cost of one session message, in milliseconds.
 * @param wantsLogs whether a client is reading the node's logs. If so, the node may send about 40 MB of logs per
 * second.
 */
export function sessionCost(data: Buffer, isBinary: boolean, wantsLogs: boolean): number {
  const bytes = bytesCost(data.length)
  if (!isBinary) {
    const text = data.toString('latin1')
    return networkAck.test(text) ? perNetworkAck : perMessage + bytes + weightCost(text)
  }
  const header = weightCost(logFrameHeader(data))
  const headerCost = Math.max(header / logDiscount, header - usualHeaderCost)
  return perLogFrame + headerCost + (wantsLogs ? bytes / logDiscount : bytes)
}

/** Size limit for a Raft frame from a witness, which only sends replies of a few bytes each. */
export const maxWitnessFrameBytes = 16 * 1024

/**
 * The cost of a Raft frame from a witness. It is low, because a witness may acknowledge thousands of writes per second.
 */
export const witnessCost = (data: Buffer): number => 0.01 + data.length * 0.0005
