/**
 * Each node has two WireGuard devices, and all first ones talk to each other, as do all second ones. The nodes' clocks
 * say which pair carries the traffic. Meanwhile each node gives the other one a new key, which its peers learn hours
 * before they need it. So no key ever changes under traffic.
 */
export type KeySlot = 0 | 1

export const slots: readonly KeySlot[] = [0, 1]
export const deviceOf = (slot: KeySlot): string => `skwg${slot}`
/** UDP port on the wire. */
export const portOf = (slot: KeySlot): number => 51820 + slot

const hourMs = 3_600_000
/** How long a slot carries the traffic. */
export const periodMs = 12 * hourMs
/** No key changes so soon before or after the traffic moves: clocks may differ by as much. */
const quietMs = hourMs

/** The slot that carries the traffic, unless a peer does not answer there. */
export const preferredSlot = (nowMs: number): KeySlot => (periodOf(nowMs) % 2 === 0 ? 0 : 1)

/** Number of the current period. */
export const periodOf = (nowMs: number): number => Math.floor(nowMs / periodMs)

/**
 * Whether the idle slot may get a new key now.
 * @param spread 0 to 1, different on each node: managers tell every change to all peers, so changes should not all come
 * at once.
 */
export function isRenewalTime(nowMs: number, spread: number): boolean {
  const sinceMs = nowMs % periodMs
  return sinceMs >= quietMs + spread * (periodMs - 3 * quietMs) && sinceMs < periodMs - quietMs
}
