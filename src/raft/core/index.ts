export { RaftCore } from './core.js'
export type { CoreOptions, CoreState } from './options.js'
export {
  decodeChange,
  emptyMembership,
  encodeChange,
  findMember,
  findWitness,
  isMember,
  mayLead,
  voterIds,
  type MembershipChange,
} from './membership.js'
export { raftRules, type Rules } from './rules.js'
export * from './types.js'
