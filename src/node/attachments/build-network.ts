import { isIpv6 } from '../../worker/dataplane/addresses.js'
import { addressOption, driverName, driverOptions, taskOption } from '../../worker/dataplane/attach/index.js'
import type { NetworkCreateBody } from '../../worker/engine/types.js'
import type { AssignedTask } from '../../model/assigned-task.js'
import { dataPathNetwork } from '../../model/data-path-network.js'
import { overlayNetworks } from '../../worker/executor/task-networks.js'

/** Marks an engine network that was created for one image build. The value is the build's name, `skep-build-ID`. */
export const buildLabel = 'skep.build'

/**
 * Returns the request that creates a temporary engine network for one image build. The engine creates build containers
 * itself, so their addresses can reach the network driver only through the network's options. These containers run one
 * at a time, so they all use the addresses that `attachment` reserves.
 * @returns undefined unless the attachment is in an overlay network. In other networks, the engine assigns addresses.
 */
export function buildNetwork(owner: string, attachment: AssignedTask): NetworkCreateBody | undefined {
  const [place] = overlayNetworks(attachment)
  if (place === undefined) return undefined
  const endpoint = {
    [taskOption]: attachment.id,
    [addressOption]: place.addresses.toSorted((a, b) => Number(isIpv6(a)) - Number(isIpv6(b))).join(','),
  }
  return {
    Name: owner,
    CheckDuplicate: true,
    Driver: driverName,
    Internal: false,
    EnableIPv6: false,
    // The engine refuses a second network with the same subnet.
    IPAM: { Driver: 'null', Config: [] },
    Options: driverOptions({ kind: 'overlay', network: dataPathNetwork(place.network), endpoint }),
    Labels: { [buildLabel]: owner },
  }
}
