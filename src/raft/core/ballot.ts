import { computeQuorum } from './membership.js'
import type { MemberId } from './types.js'

/** Tallies a candidate's votes in one election. */
export class Ballot {
  readonly #votes = new Map<MemberId, boolean>()

  isGranted(from: MemberId | undefined): boolean {
    return from !== undefined && this.#votes.get(from) === true
  }

  /** Records a vote and returns the election's result so far. Ignores repeated votes and votes of non-voters. */
  count(from: MemberId, granted: boolean, voters: readonly MemberId[]): 'won' | 'lost' | 'open' {
    if (!this.#votes.has(from)) this.#votes.set(from, granted)
    const responses = voters.map((voter) => this.#votes.get(voter))
    const quorum = computeQuorum(voters.length)
    if (responses.filter((response) => response === true).length >= quorum) return 'won'
    return responses.filter((response) => response === false).length > voters.length - quorum
      ? 'lost'
      : 'open'
  }
}
