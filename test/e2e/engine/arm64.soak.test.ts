import { test } from 'node:test'
import { testOnArm64 } from '../../lib/hosts/arm64-machine.js'
import { needs } from '../../lib/needs.js'

/** Tests of Skep's system calls, and of SCTP, which many kernels lack. */
const files = [
  'contract/netlink',
  'contract/kernel',
  'contract/peer-uid',
  'contract/sctp',
  'unit/worker/transfer/archive',
]

test("on Debian's kernel for arm64", { skip: needs('arm64', 'packages') }, (t) => testOnArm64(t, files))
