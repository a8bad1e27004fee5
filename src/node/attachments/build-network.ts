import { isIpv6 } from '../../worker/dataplane/addresses.js'
import { addressOption, driverName, driverOptions, taskOption } from '../../worker/dataplane/attach/index.js'
import type { NetworkCreateBody } from '../../worker/engine/types.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import { dataPathNetwork } from '../../model/networks/data-path-network.js'
import { listOverlayNetworks } from '../../worker/executor/task-networks.js'

/** Marks an engine network that was created for one image build. The value is the build's name, `skep-build-ID`. */
export const buildLabel = 'skep.build'

/**
 * Returns the request that creates a temporary engine network for one image build. The engine creates the build's
 * containers itself, so Skep cannot set their addresses. Instead, it passes the addresses of `attachment` to its
 * network driver as network options. The containers run one at a time, so they can all use the same addresses.
 * @returns undefined unless the attachment is in an overlay network. In other networks, the engine assigns addresses.
 */
export function buildNetwork(owner: string, attachment: AssignedTask): NetworkCreateBody | undefined {
  const [overlay] = listOverlayNetworks(attachment)
  if (overlay === undefined) return undefined
  const endpoint = {
    [taskOption]: attachment.id,
    [addressOption]: overlay.addresses.toSorted((a, b) => Number(isIpv6(a)) - Number(isIpv6(b))).join(','),
  }
  return {
    Name: owner,
    CheckDuplicate: true,
    Driver: driverName,
    Internal: false,
    EnableIPv6: false,
    // Declare no subnet. The overlay's subnet may already be in use on this engine, which would reject a duplicate.
    IPAM: { Driver: 'null', Config: [] },
    Options: driverOptions({ kind: 'overlay', network: dataPathNetwork(overlay.network), endpoint }),
    Labels: { [buildLabel]: owner },
  }
}
