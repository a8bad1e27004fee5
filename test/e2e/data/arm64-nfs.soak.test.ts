import { test } from 'node:test'
import { testOnArm64 } from '../../lib/hosts/arm64-machine.js'
import { needs } from '../../lib/needs.js'

test("real tasks on Debian's kernel for arm64, which has NFS", { skip: needs('arm64', 'packages') }, (t) =>
  testOnArm64(t, ['e2e/data/nfs']),
)
