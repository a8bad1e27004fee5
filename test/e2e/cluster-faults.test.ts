import { test } from 'node:test'
import { surviveFaults } from '../lab/survive.js'
import { needs } from '../lib/needs.js'
import { isSoak } from '../sim/seeds.js'

const names = ['partition-leader', 'full-disk-follower']
// These resemble the others: a full disk also stops a follower, and a partition also deafens the leader.
if (isSoak) names.push('kill-follower', 'deafen-leader')

test(
  'clients lose nothing when the leader is cut off or the disk of a follower is full',
  { skip: needs('cli', 'nftables') },
  async (t) => {
    await surviveFaults(t, names, { isolated: true })
  },
)
