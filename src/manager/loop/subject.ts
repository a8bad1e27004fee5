// When a control loop fails on a work queue key, this file finds the object to name in the error report. For example,
// the key of a task or a slot is reported as `service web`.
import { parseServiceName, parseSlot } from '../../model/volumes/local-volumes.js'
import { getHostname, type Service } from '../../model/objects.js'
import type { View } from '../../store/store.js'

/** The object that a loop's key is about, as users know it. */
export interface Subject {
  readonly id: string
  /** Such as `service web`. */
  readonly name: string
  readonly service?: Service
}

/**
 * Finds the object behind a key, which is an ID or the result of `getSlotKey`. For a service's slots, tasks and local
 * volumes, the result is the service.
 */
export function findSubject(view: View, key: string): Subject | undefined {
  const service = findOwningService(view, key)
  if (service !== undefined) return { id: service.id, name: `service ${service.spec.Name}`, service }

  const node = view.nodes.get(key)
  const namesByKind = {
    node: node && getHostname(node),
    deployment: view.deployments.get(key)?.id,
    task: view.tasks.get(key)?.id,
    network: view.networks.get(key)?.spec.Name,
    volume: view.volumes.get(key)?.spec.Name ?? view.localVolumes.get(key)?.source,
    image: view.localImages.get(key)?.id,
    'the move of': view.volumeMoves.get(key)?.volumes.join(', '),
    'the certificate of': view.certificates.get(key)?.id,
  }
  for (const [kind, name] of Object.entries(namesByKind)) {
    if (name !== undefined) return { id: key, name: `${kind} ${name}` }
  }
  return undefined
}

function findOwningService(view: View, key: string): Service | undefined {
  // The key is the ID of a local volume, or the name of a replica, such as `db.1`.
  const replica = view.localVolumes.get(key)?.users[0] ?? (parseSlot(key) === undefined ? undefined : key)
  if (replica !== undefined) return view.services.by('name', parseServiceName(replica).toLowerCase())[0]
  // The key is, or starts with, the ID of a task or a service.
  const [id = ''] = key.split('/')
  return view.services.get(view.tasks.get(id)?.serviceId ?? id)
}
