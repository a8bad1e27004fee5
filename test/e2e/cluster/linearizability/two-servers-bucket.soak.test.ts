import { test } from 'node:test'
import { needs } from '../../../lib/needs.js'
import { surviveOnTwoServers } from './two-servers.js'

const skip = needs('cli', 'engine', 'nftables', 'conda', 'apt', 'packages', 'go')

test(
  "two servers and the bucket's vote stay linearizable through 100 power cuts and partitions",
  { skip },
  (t) => surviveOnTwoServers(t, 'bucket', 100),
)
