/**
 * Each node has two WireGuard devices, called slots 0 and 1, and each peers with the same slot on the other nodes. The
 * slots take turns carrying the traffic, based on the time of day. A node rotates a device's key only while that device
 * is idle, hours before its next turn.
 */
export type KeySlot = 0 | 1

export const slots: readonly KeySlot[] = [0, 1]
export const deviceOf = (slot: KeySlot): string => `skwg${slot}`
/** The UDP port of each of the two WireGuard devices. */
export const portOf = (slot: KeySlot): number => 51820 + slot

const hourMs = 3_600_000
/** How long one slot carries the traffic before the nodes switch to the other. */
export const periodMs = 12 * hourMs
/** Keys are not rotated within this time of a switch between the two WireGuard devices, to allow for clock skew. */
const quietMs = hourMs

/**
 * Returns which of the two WireGuard devices should carry traffic now. The other one is the fallback for peers that do
 * not respond on it.
 */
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
