import { tryOr } from '../env/expected-errors.js'
import { memoize } from '../env/memoize.js'

/** The node and address of a Raft member. Managers store it in the log as JSON; Raft does not interpret it. */
export interface MemberContext {
  readonly nodeId: string
  /** The address of the member's cluster port, such as `10.0.0.1:2377`. */
  readonly addr: string
}

export function encodeMemberContext({ nodeId, addr }: MemberContext): string {
  return JSON.stringify({ nodeId, addr })
}

/** @returns undefined if the context has an unknown format. */
export const decodeMemberContext = memoize((text: string): MemberContext | undefined => {
  const { nodeId, addr } = tryOr(null, () => JSON.parse(text) as Record<string, unknown> | null) ?? {}
  return typeof nodeId === 'string' && typeof addr === 'string' ? { nodeId, addr } : undefined
})
