import { test } from 'node:test'
import { needs } from '../../../lib/needs.js'
import { surviveOnTwoServers } from './two-servers.js'

const skip = needs('cli', 'engine', 'nftables', 'conda', 'apt', 'packages', 'go')

test(
  'two servers and a witness on a third machine stay linearizable through 50 power cuts and partitions',
  { skip },
  (t) => surviveOnTwoServers(t, 'machine', 50),
)
