import type { ServiceNetworkOptions } from './data-path.js'
import { readValidLabel } from '../labels/index.js'

/** A service's networking options, parsed from its `skep.*` labels. */
export interface NetworkLabels extends ServiceNetworkOptions {
  /** How long a container keeps running after it is taken out of load balancing, so that open requests can finish. */
  readonly drainDelayMs: number
  /** The name of the Compose container that the service stands for. */
  readonly containerName?: string
}

export const containerNameLabel = 'skep.container-name'
export const publishAddrLabel = 'skep.publish-addr'

/** Parses the network settings in a service's stored labels. */
export function parseNetworkLabels(labels: Readonly<Record<string, string>> | undefined): NetworkLabels {
  const idleMs = readValidLabel(labels, 'skep.lb.idle')
  const containerName = readValidLabel(labels, containerNameLabel)
  return {
    balancing: readValidLabel(labels, 'skep.lb'),
    ingress: readValidLabel(labels, 'skep.ingress'),
    publishAddr: readValidLabel(labels, publishAddrLabel) ?? [],
    drainDelayMs: readValidLabel(labels, 'skep.drain-delay'),
    ...(idleMs !== undefined && { idleMs }),
    ...(containerName !== undefined && { containerName }),
  }
}
