// A sidecar is a service with the label `skep.network-mode=service:NAME`. Its container has no network of its own, and
// runs in the network namespace of that service, its network owner. See "Sidecars" in `manager/orchestrator/DESIGN.md`.
import { readValidLabel, type Labels } from '../labels/index.js'

export const networkModeLabel = 'skep.network-mode'

/** The error of a sidecar's task that has ended with its network owner. */
export const ownerEndedText = 'its network owner has stopped'

/** Returns the name of a sidecar's network owner, or undefined if these are the labels of another kind of service. */
export function getNetworkOwnerName(labels: Labels): string | undefined {
  return readValidLabel(labels, networkModeLabel)
}

export function isSidecar(labels: Labels): boolean {
  return labels?.[networkModeLabel] !== undefined
}
