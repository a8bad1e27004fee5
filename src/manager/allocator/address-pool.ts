import { formatIp, isInSubnet, getLastValue, type IpAddress, type IpSubnet } from '../../model/networks/ip.js'

/**
 * Allocates the addresses of one subnet in sequence. A freed address is therefore reused late, when it is no longer
 * cached anywhere. The subnet's first and last addresses are never allocated.
 * Behaviour: moby daemon/libnetwork/ipams/defaultipam.
 */
export class AddressPool {
  readonly subnet: IpSubnet
  readonly #first: bigint
  readonly #last: bigint
  readonly #taken = new Set<bigint>()
  #cursor: bigint

  /** @param range the part of the subnet to allocate from. Default: the whole subnet. */
  constructor(subnet: IpSubnet, range: IpSubnet = subnet) {
    this.subnet = subnet
    const end = getLastValue(subnet) - subnet.base > 1n ? 1n : 0n
    this.#first = larger(range.base, subnet.base + end)
    this.#last = smaller(getLastValue(range), getLastValue(subnet) - end)
    this.#cursor = this.#first
  }

  get freeCount(): number {
    return this.size - this.#taken.size
  }

  get size(): number {
    return Number(this.#last - this.#first + 1n)
  }

  /** Allocates the next free address that is not reserved. Returns undefined if the pool is exhausted. */
  next(isReserved?: (address: IpAddress) => boolean): IpAddress | undefined {
    const count = this.freeCount === 0 ? 0 : this.size
    for (let tried = 0; tried < count; tried++) {
      const value = this.#cursor
      this.#cursor = value >= this.#last ? this.#first : value + 1n
      const address = { family: this.subnet.family, value }
      if (this.#taken.has(value) || isReserved?.(address)) continue
      this.#taken.add(value)
      return address
    }
    return undefined
  }

  /** Whether the address is in the pool's range, and not in use. */
  isFree({ family, value }: IpAddress): boolean {
    return (
      family === this.subnet.family && value >= this.#first && value <= this.#last && !this.#taken.has(value)
    )
  }

  /** Reserves a specific address. Returns false if it is in use or outside the subnet. */
  take(address: IpAddress): boolean {
    const { value } = address
    if (!isInSubnet(this.subnet, address) || this.#taken.has(value)) return false
    // An address outside the range, such as a gateway, is never allocated, so it needs no reservation.
    if (value < this.#first || value > this.#last) return true
    this.#taken.add(value)
    return true
  }

  /** Reserves an address that was allocated before a restart. New allocations then continue after that address. */
  restore(address: IpAddress): void {
    if (this.take(address) && address.value >= this.#cursor) this.continueAfter(address)
  }

  /** Makes `next` begin after this address, if it is in the pool. */
  continueAfter({ value }: IpAddress): void {
    if (value >= this.#first && value <= this.#last)
      this.#cursor = value === this.#last ? this.#first : value + 1n
  }

  free(address: IpAddress): void {
    if (address.family === this.subnet.family) this.#taken.delete(address.value)
  }

  /** Formats an address with the subnet's prefix length: `10.0.1.5/24`. */
  format(address: IpAddress): string {
    return `${formatIp(address)}/${this.subnet.prefixLength}`
  }
}

const larger = (a: bigint, b: bigint): bigint => (a > b ? a : b)
const smaller = (a: bigint, b: bigint): bigint => (a < b ? a : b)
