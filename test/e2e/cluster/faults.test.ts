import { test } from 'node:test'
import { surviveFaults } from './linearizability/survive.js'
import { needs } from '../../lib/needs.js'

// `e2e/cluster/linearizability/linearizability` has all other faults.
const names = ['partition-leader', 'full-disk-follower']

test(
  'clients lose nothing when the leader is cut off or the disk of a follower is full',
  { skip: needs('cli', 'nftables') },
  async (t) => {
    await surviveFaults(t, names, { isolated: true })
  },
)
