import type { WatchedTable } from '../../manager/events/change-feed.js'
import type { ManagerReader } from '../backend.js'
import { stringifyExact } from '../convert/json.js'
import { toNetworkInspect } from '../convert/network.js'
import { encodeNode } from '../convert/node.js'
import { encodeConfig, encodeSecret } from '../convert/secret.js'
import { encodeService } from '../convert/service.js'
import { encodeTask } from '../convert/task.js'
import { toVolume } from '../convert/volume.js'
import { isVisibleNetwork } from '../find-network.js'

/** Encodes an object as its list endpoint does. Returns undefined if the list would not include it. */
export function encodeObject(manager: ManagerReader, table: WatchedTable, id: string): string | undefined {
  const { view } = manager
  switch (table) {
    case 'nodes': {
      const node = view.nodes.get(id)
      return node && encodeNode(node, manager.managerStatus(node)).toString()
    }
    case 'services': {
      const service = view.services.get(id)
      return service && encodeService(service).toString()
    }
    case 'tasks': {
      const task = view.tasks.get(id)
      // Like `GET /tasks`, leave out the tasks that only attach a standalone container to a network.
      if (task === undefined || (task.spec.Runtime ?? 'container') !== 'container') return undefined
      return encodeTask(task, (networkId) => view.networks.get(networkId)).toString()
    }
    case 'networks': {
      const network = view.networks.get(id)
      if (network === undefined || !isVisibleNetwork(network)) return undefined
      const { Containers: _containers, ...summary } = toNetworkInspect(network)
      return stringifyExact(summary)
    }
    case 'secrets': {
      const secret = view.secrets.get(id)
      return secret && encodeSecret(secret).toString()
    }
    case 'configs': {
      const config = view.configs.get(id)
      return config && encodeConfig(config).toString()
    }
    case 'volumes': {
      const volume = view.volumes.get(id)
      return volume && stringifyExact(toVolume(volume))
    }
    default:
      return table satisfies never
  }
}
