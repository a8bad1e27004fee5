import { test } from 'node:test'
import { surviveFaults } from '../lab/survive.js'
import { needs } from '../lib/needs.js'

// `lab/linearizability` has all other faults.
const names = ['partition-leader', 'full-disk-follower']

test(
  'clients lose nothing when the leader is cut off or the disk of a follower is full',
  { skip: needs('cli', 'nftables') },
  async (t) => {
    await surviveFaults(t, names, { isolated: true })
  },
)
