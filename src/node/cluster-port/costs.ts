import { jsonWeight, logFrameHeader, maxJsonWeight } from '../../wire/index.js'

/**
 * Estimates of the leader's time for what a node sends, in milliseconds. They are not measured, because a follower relays
 * most of the work, and because a busy manager would otherwise punish honest nodes.
 */

const megabyte = 1024 * 1024
/** Any message may lead to a write and a response. */
const perMessage = 0.5
/** Text may go into the log of every manager. */
const perByte = 50 / megabyte
const perJsonWeight = 0.002

/** A call may lead to a signature and several writes. */
export const callCost = 2.5

export const bytesCost = (bytes: number): number => bytes * perByte

const weightCost = (text: string) => Math.min(jsonWeight(text), maxJsonWeight) * perJsonWeight

/** A node confirms each change of its tables, however many there are. */
const networkAck = /^\{"type":"network-ack","revision":\d{1,16}\}$/
const perNetworkAck = 0.04
const perLogFrame = 0.02
/** Log data is only passed on. */
const logDiscount = 100
/** The header of a frame with lines of 400 tasks. */
const usualHeaderCost = 10

/** @param wantsLogs whether a client reads logs of the node. Then it may send some 40 MB of them per second. */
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

/** The longest Raft frame of a witness. It only sends replies, of a few bytes each. */
export const maxWitnessFrameBytes = 16 * 1024

/** A witness replies to each round of writes, so it may send some thousand frames per second. */
export const witnessCost = (data: Buffer): number => 0.01 + data.length * 0.0005
