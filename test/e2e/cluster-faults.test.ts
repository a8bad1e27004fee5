import { test } from 'node:test'
import { surviveFaults } from '../lab/survive.js'
import { needs } from '../lib/needs.js'
import { isSoak } from '../sim/seeds.js'

const names = ['partition-leader', 'deafen-leader', 'full-disk-follower']
// Only the soak run kills a follower: a full disk also stops one, and `cluster-failover.test.ts` kills managers.
if (isSoak) names.push('kill-follower')

test(
  'clients lose nothing when the leader is cut off or the disk of a follower is full',
  { skip: needs('cli', 'nftables') },
  async (t) => {
    await surviveFaults(t, names, { isolated: true })
  },
)
