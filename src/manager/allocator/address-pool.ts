import { formatIp, isInSubnet, lastValueOf, type IpAddress, type IpSubnet } from '../../model/ip.js'

/**
 * The addresses of one subnet. They are handed out serially: the search goes on after the last one, so that
 * a freed address comes back late, when nobody has it in a cache any more. The subnet's first and last
 * address are never handed out.
 * Behaviour: moby daemon/libnetwork/ipams/defaultipam.
 */
export class AddressPool {
  readonly subnet: IpSubnet
  readonly #first: bigint
  readonly #last: bigint
  readonly #taken = new Set<bigint>()
  #cursor: bigint

  /** @param range the part of the subnet that addresses are handed out from; all of it where absent. */
  constructor(subnet: IpSubnet, range: IpSubnet = subnet) {
    this.subnet = subnet
    const end = lastValueOf(subnet) - subnet.base > 1n ? 1n : 0n
    this.#first = larger(range.base, subnet.base + end)
    this.#last = smaller(lastValueOf(range), lastValueOf(subnet) - end)
    this.#cursor = this.#first
  }

  /** How many are left to hand out. */
  get freeCount(): number {
    return this.size - this.#taken.size
  }

  get size(): number {
    return Number(this.#last - this.#first + 1n)
  }

  /** Takes the next free address, or undefined where none is left. */
  next(): IpAddress | undefined {
    const count = this.freeCount === 0 ? 0 : this.size
    for (let tried = 0; tried < count; tried++) {
      const value = this.#cursor
      this.#cursor = value >= this.#last ? this.#first : value + 1n
      if (this.#taken.has(value)) continue
      this.#taken.add(value)
      return { family: this.subnet.family, value }
    }
    return undefined
  }

  /** Takes a given address. @returns false where it is taken, or not of this subnet. */
  take(address: IpAddress): boolean {
    const { value } = address
    if (!isInSubnet(this.subnet, address) || this.#taken.has(value)) return false
    // A gateway outside of the range is nobody else's business: it is never handed out anyway.
    if (value < this.#first || value > this.#last) return true
    this.#taken.add(value)
    return true
  }

  /** Takes an address of before a restart, and goes on behind it. */
  restore(address: IpAddress): void {
    const { value } = address
    if (this.take(address) && value >= this.#cursor && value <= this.#last)
      this.#cursor = value === this.#last ? this.#first : value + 1n
  }

  free(address: IpAddress): void {
    if (address.family === this.subnet.family) this.#taken.delete(address.value)
  }

  /** `10.0.1.5/24`. */
  format(address: IpAddress): string {
    return `${formatIp(address)}/${this.subnet.prefixLength}`
  }
}

const larger = (a: bigint, b: bigint): bigint => (a > b ? a : b)
const smaller = (a: bigint, b: bigint): bigint => (a < b ? a : b)
