import { dirname } from 'node:path'
import { simulatedNetwork } from '../../../src/worker/agent/index.js'
import type { IoEnv } from '../../../src/env/io.js'
import type { Host } from '../../../src/node/host/host.js'
import { Node } from '../../../src/node/node.js'
import type { SwarmDirectory } from '../../../src/node/membership/state-file.js'
import { FakeExecutor } from '../../lib/fakes/fake-executor.js'
import { FakeEngine } from '../routes/fake-backend.js'

/** A host whose engine does nothing. */
export const newHost = (env: IoEnv): Host => ({
  hostname: 'here',
  executor: new FakeExecutor(env),
  engine: new FakeEngine(),
  findLocalNetwork: () => Promise.resolve(undefined),
  network: { ...simulatedNetwork, remove: () => Promise.resolve() },
  examine: () => Promise.resolve([]),
})

export function newLocalNode(env: IoEnv, directory: SwarmDirectory): Node {
  return new Node(env, {
    dataRoot: dirname(directory.path),
    host: newHost(env),
    parts: { worker: [], loadManager: () => Promise.resolve([]) },
    defaultAdvertiseAddr: undefined,
  })
}
