import {
  doSubnetsOverlap,
  lastValueOf,
  sizeOf,
  subnetAround,
  type IpFamily,
  type IpSubnet,
} from '../../model/ip.js'

/** The subnets in use, sorted by base address within each IP family. They never overlap. */
export class SubnetSpace {
  readonly #taken: Readonly<Record<IpFamily, IpSubnet[]>> = { 4: [], 6: [] }

  /** Reserves a specific subnet. Returns false if it overlaps a subnet in use. */
  take(subnet: IpSubnet): boolean {
    const taken = this.#taken[subnet.family]
    const at = position(taken, subnet.base)
    const before = taken[at - 1]
    const after = taken[at]
    if ((before && doSubnetsOverlap(before, subnet)) || (after && doSubnetsOverlap(after, subnet)))
      return false
    taken.splice(at, 0, subnet)
    return true
  }

  /** Allocates the lowest free subnet with this prefix length, from the first pool that has one. */
  next(pools: readonly IpSubnet[], prefixLength: number): IpSubnet | undefined {
    for (const pool of pools) {
      const subnet = prefixLength < pool.prefixLength ? undefined : this.#firstGap(pool, prefixLength)
      if (subnet !== undefined && this.take(subnet)) return subnet
    }
    return undefined
  }

  free(subnet: IpSubnet): void {
    const taken = this.#taken[subnet.family]
    const at = position(taken, subnet.base)
    const found = taken[at]
    if (found?.base === subnet.base && found.prefixLength === subnet.prefixLength) taken.splice(at, 1)
  }

  #firstGap({ family, ...pool }: IpSubnet, prefixLength: number): IpSubnet | undefined {
    let candidate = subnetAround({ family, value: pool.base }, prefixLength)
    const size = sizeOf(candidate)
    for (const taken of this.#taken[family]) {
      if (!doSubnetsOverlap(taken, candidate)) continue
      // Skips to the first aligned subnet after the overlapping one.
      candidate = subnetAround({ family, value: lastValueOf(taken) + size }, prefixLength)
    }
    return candidate.base <= lastValueOf({ family, ...pool }) ? candidate : undefined
  }
}

/** Position of the first subnet that does not start before `base`. */
function position(sorted: readonly IpSubnet[], base: bigint): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle]?.base ?? base) < base) low = middle + 1
    else high = middle
  }
  return low
}
