import { getHostname, type Node } from '../../model/objects.js'
import { hasAtMostOneReplica } from '../../model/services/service-mode.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { volumeKey } from '../../model/volumes/local-volumes.js'
import type { View } from '../../store/schema.js'
import { nodeArgument } from '../policy/node-argument.js'
import { isNeeded } from './anonymous.js'
import { hasRejoined } from './copies.js'
import { isKnownData } from './kept-volumes.js'
import { listCopiesInUse } from './mounts.js'
import { listInheritableVolumes, listVolumesLeftOn, type ServiceVolume } from './needed-volumes.js'

const maxNamed = 5

/** Says why a node must not be removed without force, if it has data that no other node has. */
export function explainDataOnNode(view: View, node: Node): string | undefined {
  // The same host serves these files under its new ID.
  if (hasRejoined(view, node)) return undefined
  const data = [
    ...listCopiesInUse(view, node.id).map((copy) => `${volumeKey(copy)} of ${copy.users.join(', ')}`),
    ...listAnonymousData(view, node.id).map(
      ({ service, target }) => `the anonymous volume of ${service.spec.Name} at ${target}`,
    ),
  ]
  if (data.length === 0) return undefined
  const more = data.length > maxNamed ? ` and ${data.length - maxNamed} more` : ''
  const force = quoteCommand(argv('docker node rm --force', nodeArgument(view, node)))
  return `node ${getHostname(node)} has the only copy of ${data.slice(0, maxNamed).join(', ')}${more}. If it will not return, restore or give up that data first ('skep status' shows how), or run ${force}`
}

/** Many images declare a `VOLUME` without data, so an anonymous volume counts only with evidence. */
function listAnonymousData(view: View, nodeId: string): readonly ServiceVolume[] {
  const left = listVolumesLeftOn(view, nodeId).filter(
    ({ service, target, state }) => state === 'written' || isKnownData(service, target),
  )
  const current = listInheritableVolumes(view, nodeId).filter(
    ({ service, target }) => hasAtMostOneReplica(service.spec) && isKnownData(service, target),
  )
  const volumes = [...left, ...current]
  const unneeded = new Set(volumes.filter(({ task, name }) => !isNeeded(task, name)).map(({ name }) => name))
  const byName = new Map(volumes.map((volume) => [volume.name, volume]))
  return [...byName.values()].filter(({ name }) => !unneeded.has(name))
}
