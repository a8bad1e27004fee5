import { jsonWeight, logFrameHeader, maxJsonWeight } from '../../wire/index.js'

/**
 * Estimates how many milliseconds of the leader's time a node's message costs. The costs are not measured, because
 * followers relay most of the work, and because a busy manager would then throttle well-behaved nodes.
 */

const megabyte = 1024 * 1024
/** Base cost of a message, which may cause a write and a response. */
const perMessage = 0.5
/** Cost per byte, because the text may be written to the Raft log of every manager. */
const perByte = 50 / megabyte
const perJsonWeight = 0.002

/** Base cost of a call, which may cause a certificate signature and several writes. */
export const callCost = 2.5

export const bytesCost = (bytes: number): number => bytes * perByte

const weightCost = (text: string) => Math.min(jsonWeight(text), maxJsonWeight) * perJsonWeight

/** Matches acknowledgements of network tables. They cost little, because a node must acknowledge every change. */
const networkAck = /^\{"type":"network-ack","revision":\d{1,16}\}$/
const perNetworkAck = 0.04
const perLogFrame = 0.02
/** Divides the cost of log data, which the manager only relays. */
const logDiscount = 100
/** Header cost of a log frame with lines from 400 tasks. Any cost above this is not discounted. */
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

/** Cost of a witness's Raft frame. It allows thousands per second, because a witness replies to every write. */
export const witnessCost = (data: Buffer): number => 0.01 + data.length * 0.0005
