import { repositoryAccess, swarmRepository } from '../../../model/backups/backups.js'
import type { BackupTarget } from '../../../model/objects.js'
import type { BackupManifest } from '../../../node/backup/format.js'
import type { Node } from '../../../node/node.js'
import type { RestoreRequest } from '../../../node/setup/recovery.js'
import type { ResticSandbox } from './container.js'
import { NodeBackups } from './node-backups.js'

/**
 * `skep swarm restore --from`: fetches the newest backup of a swarm up to `atMs` from the backup target, with its
 * locally built images. Then restores this node as its manager, and unlocks it.
 * @throws {SwarmError} as `Node.restore` does, also if the target cannot be read.
 */
export async function restoreSwarm(
  node: Pick<Node, 'partHost' | 'restore' | 'unlock'>,
  { target, atMs, ...addresses }: RestoreRequest & { readonly target: BackupTarget; readonly atMs: number },
  sandbox?: ResticSandbox,
): Promise<BackupManifest> {
  const archive = new NodeBackups(node.partHost, sandbox).fetchSwarm(
    repositoryAccess(target, swarmRepository),
    atMs,
  )
  try {
    const manifest = await node.restore(archive, addresses)
    await node.unlock(target.key)
    return manifest
  } finally {
    await archive.return(undefined)
  }
}
