import { findUncertainty } from '../../../manager/policy/cluster-volumes.js'
import { nodeArgument } from '../../../manager/policy/node-argument.js'
import { problemId, type Remedy, type Problem } from '../../../manager/problems/problem.js'
import type { NodeRef } from '../../../model/objects.js'
import { argv } from '../../../model/text/shell.js'
import type { View } from '../../../store/schema.js'

/**
 * Finds the cluster volumes that their plugin cannot create or delete. The user's command has already returned, so only
 * `skep status` can report that.
 */
export function findClusterVolumeProblems(view: View): readonly Problem[] {
  return view.volumes.unsorted().flatMap(({ id, spec, error, pendingDelete }): Problem | readonly [] => {
    if (error === undefined) return []
    const verb = pendingDelete === true ? 'delete' : 'create'
    return {
      id: problemId('cluster-volume', id, verb),
      kind: 'cluster-volume',
      text: `plugin ${spec.Driver.Name} cannot ${verb} volume ${spec.Name}: ${error}`,
      remedies: [{ text: 'Repair the plugin or its storage. Skep retries by itself.' }],
      services: [],
    }
  })
}

/**
 * Finds the cluster volumes that no task may mount, because the swarm was restored from a backup or has recovered from
 * a lost quorum, and no longer knows which nodes use them.
 */
export function findUnconfirmedVolumeProblems(view: View): readonly Problem[] {
  return view.volumes.unsorted().flatMap((volume): Problem | readonly [] => {
    const { Name, Availability } = volume.spec
    const { text, failed } = findUncertainty(view, volume) ?? {}
    if (text === undefined || (failed === undefined && Availability !== 'pause')) return []
    const remedies: readonly Remedy[] =
      failed === undefined
        ? [
            {
              text: 'Switch off the old manager and all nodes that joined after the backup. Then activate the volume.',
              command: argv('docker volume update --availability active', Name),
            },
          ]
        : [
            { text: 'Start the node, or repair its plugin. Skep retries by itself.' },
            suggestRemoval(view, failed),
          ]
    const id = problemId('cluster-volume', volume.id, 'confirm', failed?.nodeId)
    return { id, kind: 'cluster-volume', text: `cluster volume ${Name} ${text}`, remedies, services: [] }
  })
}

function suggestRemoval(view: View, node: NodeRef): Remedy {
  const name = nodeArgument(view, node)
  const goal = 'If the node will not return, switch it off and'
  if (view.nodes.get(node.nodeId)?.spec.Role === 'manager')
    return {
      text: `${goal} demote it, so that you can remove it.`,
      command: argv('docker node demote', name),
    }
  return { text: `${goal} remove it.`, command: argv('docker node rm --force', name) }
}
