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

/** Finds the object behind a key, which is an ID or a `keyOfSlot`. A service stands for its slots, tasks and data. */
export function findSubject(view: View, key: string): Subject | undefined {
  const [id = ''] = key.split('/')
  const copy = view.localVolumes.get(key)
  const replica = copy?.users[0] ?? (parseSlot(key) === undefined ? undefined : key)
  const service =
    replica === undefined
      ? view.services.get(view.tasks.get(id)?.serviceId ?? id)
      : view.services.by('name', parseServiceName(replica).toLowerCase())[0]
  if (service !== undefined) return { id: service.id, name: `service ${service.spec.Name}`, service }
  const node = view.nodes.get(key)
  const [kind, name] =
    Object.entries({
      node: node && getHostname(node),
      deployment: view.deployments.get(key)?.id,
      task: view.tasks.get(key)?.id,
      network: view.networks.get(key)?.spec.Name,
      volume: view.volumes.get(key)?.spec.Name ?? copy?.source,
      image: view.localImages.get(key)?.id,
      'the move of': view.volumeMoves.get(key)?.volumes.join(', '),
      'the certificate of': view.certificates.get(key)?.id,
    }).find(([, found]) => found !== undefined) ?? []
  return name === undefined ? undefined : { id: key, name: `${kind} ${name}` }
}
