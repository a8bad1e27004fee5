// Reads the label `skep.ip`, which stands for Compose's `ipv4_address`.
import type { FixedAddress } from '../labels/fixed-addresses.js'
import { readValidLabel, type Labels } from '../labels/index.js'

export const fixedAddressLabel = 'skep.ip'

export function hasFixedAddress(labels: Labels): boolean {
  return labels?.[fixedAddressLabel] !== undefined
}

export function listFixedAddresses(labels: Labels): readonly FixedAddress[] {
  return readValidLabel(labels, fixedAddressLabel) ?? []
}

/** Returns the fixed address in one network, without a prefix length. */
export function findFixedAddress(labels: Labels, networkName: string | undefined): string | undefined {
  return listFixedAddresses(labels).find((fixed) => fixed.networkName === networkName)?.address
}
