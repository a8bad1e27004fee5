/** A witness votes in Raft, but does not apply the log. */
export type NodeRole = 'manager' | 'worker' | 'witness'

/** Identity in a node certificate: CN, OU and O of its subject. */
export interface NodeIdentity {
  readonly nodeId: string
  readonly role: NodeRole
  readonly clusterId: string
}
