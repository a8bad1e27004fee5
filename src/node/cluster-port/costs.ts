import { jsonWeight, logFrameHeader, maxJsonWeight } from '../../wire/index.js'

/**
 * Estimates how many milliseconds of the leader's time a node's message costs, for rate limiting. Measuring would not
 * work: a follower only relays most messages, and a busy manager would throttle well-behaved nodes.
 */

const megabyte = 1024 * 1024
/** Rate-limit charge per message, in ms of the leader's time. A message may cause a write and a response. */
const perMessage = 0.5
/**
 * Rate-limit charge per byte, in ms of the leader's time. Size matters because every manager may have to write the
 * message's content to its Raft log.
 */
const perByte = 50 / megabyte
/** Rate-limit charge per unit of `jsonWeight`, which estimates the work of parsing a JSON text. */
const perJsonWeight = 0.002

/** Rate-limit charge per call, in ms of the leader's time. A call may sign a certificate and cause several writes. */
export const callCost = 2.5

export const bytesCost = (bytes: number): number => bytes * perByte

const weightCost = (text: string) => Math.min(jsonWeight(text), maxJsonWeight) * perJsonWeight

/**
 * Matches the ack that a node sends after applying an update to the overlay network state. Nodes have no choice but to
 * send these, so they count less towards the rate limit.
 */
const networkAck = /^\{"type":"network-ack","revision":\d{1,16}\}$/
const perNetworkAck = 0.04
const perLogFrame = 0.02
/** The rate-limit charge for log data is divided by this factor, because the manager only relays it. */
const logDiscount = 100
/**
 * The undiscounted charge for parsing a log frame's header that lists 400 tasks. `logDiscount` applies only up to about
 * this size; anything beyond it is charged in full.
 */
const usualHeaderCost = 10

/**
 * Returns the rate-limit charge for one message from an agent, in ms of the leader's time.
 * @param wantsLogs whether a client is reading the node's logs. If so, log data is charged less, which allows about 40
 * MB per second.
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

/**
 * Size limit for a Raft frame from a witness (a member that only votes), which sends only replies of a few bytes each.
 */
export const maxWitnessFrameBytes = 16 * 1024

/**
 * Rate-limit charge for a Raft frame from a witness, in ms of the leader's time. It is kept low, because a witness may
 * acknowledge thousands of writes per second.
 */
export const witnessCost = (data: Buffer): number => 0.01 + data.length * 0.0005
