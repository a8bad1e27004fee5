import { simulatedNetwork } from '../../../src/worker/agent/index.js'
import type { Env } from '../../../src/env/env.js'
import { LocalNode } from '../../../src/node/local-node.js'
import type { SwarmDirectory } from '../../../src/node/state-file.js'
import { FakeExecutor } from '../../lib/fake-executor.js'
import { FakeEngine } from '../routes/fake-backend.js'

/** A node whose engine does nothing. */
export function newLocalNode(env: Env, directory: SwarmDirectory): LocalNode {
  return new LocalNode(env, {
    directory,
    host: {
      hostname: 'here',
      executor: new FakeExecutor(env),
      engine: new FakeEngine(),
      findLocalNetwork: () => Promise.resolve(undefined),
      network: { ...simulatedNetwork, remove: () => Promise.resolve() },
      examine: () => Promise.resolve([]),
    },
    interfaces: () => [],
    defaultAdvertiseAddr: undefined,
  })
}
