import { wrongState } from '../../model/errors.js'

/** Resolves to the reason why this manager cannot connect to a `HOST:PORT`, or to undefined if it can. */
export type WhyUnreachable = (addr: string) => Promise<string | undefined>

/**
 * Refuses to make a node a manager if this manager cannot connect to the node. Such a node would receive the swarm's
 * keys, but could never vote in Raft.
 * @param subject names the node in the error.
 * @throws {SwarmError} FailedPrecondition.
 */
export async function requireReachable(
  whyUnreachable: WhyUnreachable | undefined,
  subject: string,
  addr: string,
): Promise<void> {
  const reason = await whyUnreachable?.(addr)
  if (reason === undefined) return
  throw wrongState(
    `${subject} cannot be a manager, because the other managers cannot connect to ${addr}: ${reason}. Behind NAT, a node can be a worker. A manager needs a forwarded port, and the public address in --advertise-addr`,
  )
}
