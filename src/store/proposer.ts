/** The log that makes transactions durable. Raft implements it; tests fake it. */
export interface Proposer {
  /**
   * Appends an entry to the log, and returns its index immediately. Committed entries are passed to `Store.apply` in
   * log order. If an entry was proposed here, `apply` receives the same `Uint8Array` object.
   * @throws {SwarmError} Unavailable if this member does not lead.
   */
  propose(data: Uint8Array): number
}
