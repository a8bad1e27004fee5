/**
 * Identifies one of a node's two WireGuard devices. Devices in the same slot on different nodes are peers, and the time
 * of day selects the slot that carries the traffic. Each node rotates the key of its idle slot hours before that slot
 * is used, so a key never changes while it carries traffic.
 */
export type KeySlot = 0 | 1

export const slots: readonly KeySlot[] = [0, 1]
export const deviceOf = (slot: KeySlot): string => `skwg${slot}`
/** The UDP port of each of the two WireGuard devices. */
export const portOf = (slot: KeySlot): number => 51820 + slot

const hourMs = 3_600_000
/** How long one slot carries the traffic before the nodes switch to the other. */
export const periodMs = 12 * hourMs
/** No key is rotated this close to a switch between the two WireGuard devices, to allow for clock skew. */
const quietMs = hourMs

/** Returns which of the two WireGuard devices carries traffic now. Peers that do not respond on it use the other. */
export const preferredSlot = (nowMs: number): KeySlot => (periodOf(nowMs) % 2 === 0 ? 0 : 1)

/** Returns the index of the current key rotation period, counted from the Unix epoch. */
export const periodOf = (nowMs: number): number => Math.floor(nowMs / periodMs)

/**
 * Whether it is time to rotate the key of the idle WireGuard device.
 * @param spread a random number from 0 to 1 per node. It staggers the nodes' rotations, because the managers must send
 * each new key to all peers.
 */
export function isRenewalTime(nowMs: number, spread: number): boolean {
  const sinceMs = nowMs % periodMs
  return sinceMs >= quietMs + spread * (periodMs - 3 * quietMs) && sinceMs < periodMs - quietMs
}
