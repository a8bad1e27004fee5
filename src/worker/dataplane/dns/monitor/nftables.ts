import { NLM_F_REQUEST, NLMSG_ERROR } from '../../netlink/constants.js'
import { SystemCallError } from '../../../../env/libc.js'
import { encodeAttribute, encodeMessage, ipBytes, type NetlinkRequest } from '../../netlink/messages.js'
import { NetlinkSocket } from '../../netlink/socket.js'

/**
 * Encodes the few nf_tables netlink messages that Skep needs to redirect a container's DNS queries to its own server,
 * for the family `ip`. The numbers are from the kernel's `linux/netfilter/nf_tables.h`. Running `nft` instead would
 * need two forks, and take much longer than all other work for a container.
 */

/** `NFNL_SUBSYS_NFTABLES`. */
const subsystem = 10
const familyIp = 2
const NLM_F_CREATE_APPEND = 0x400 | 0x800
const NLA_F_NESTED = 0x8000
const batchBegin = 16
const batchEnd = 17
const hooks = { prerouting: 0, output: 3 }

/** One statement of an nftables rule, as encoded expressions. */
export type NftStatement = readonly Buffer[]

const number = (type: number, value: number) => {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return encodeAttribute(type, bytes)
}
const nested = (type: number, ...attributes: Buffer[]) => encodeAttribute(type | NLA_F_NESTED, attributes)
const data = (type: number, value: Buffer) => nested(type, encodeAttribute(1, value))
const expression = (name: string, ...attributes: Buffer[]) =>
  nested(1, encodeAttribute(1, name), nested(2, ...attributes))

const portBytes = (port: number) => Buffer.of(port >> 8, port & 0xff)

// An nftables rule is a list of expressions that pass values through registers. `load` copies bytes of the packet into
// register 1, `compare` tests that register, and `store` puts a constant into any register.
const store = (register: number, value: Buffer) =>
  expression('immediate', number(1, register), data(2, value))
const compare = (operator: '==' | '!=', value: Buffer) =>
  expression('cmp', number(1, 1), number(2, operator === '==' ? 0 : 1), data(3, value))
const load = (header: 'ip' | 'transport', offset: number, length: number) =>
  expression(
    'payload',
    number(1, 1),
    number(2, header === 'ip' ? 1 : 2),
    number(3, offset),
    number(4, length),
  )

/** Builders for rule statements, each named after its `nft` syntax. */
export const statements = {
  ipSaddrIsNot: (address: string): NftStatement => [load('ip', 12, 4), compare('!=', ipBytes(address))],
  ipDaddr: (address: string): NftStatement => [load('ip', 16, 4), compare('==', ipBytes(address))],
  dport: (transport: 'udp' | 'tcp', port: number): NftStatement => [
    // 16 is NFT_META_L4PROTO, the transport protocol.
    expression('meta', number(1, 1), number(2, 16)),
    compare('==', Buffer.of(transport === 'udp' ? 17 : 6)),
    load('transport', 2, 2),
    compare('==', portBytes(port)),
  ],
  ctOriginalZoneSet: (zone: number): NftStatement => [
    store(1, Buffer.from(Uint16Array.of(zone).buffer)),
    // The attributes are the key NFT_CT_ZONE, the direction IP_CT_DIR_ORIGINAL, and the source register.
    expression('ct', number(2, 17), encodeAttribute(3, Buffer.of(0)), number(4, 1)),
  ],
  dnatTo: (address: string, port: number): NftStatement => [
    store(1, ipBytes(address)),
    store(2, portBytes(port)),
    // The attributes are the type NFT_NAT_DNAT, the family, and the registers that hold the address and the port.
    expression('nat', number(1, 1), number(2, familyIp), number(3, 1), number(5, 2)),
  ],
}

function command(type: number, flags: number, table: string, ...attributes: Buffer[]): NetlinkRequest {
  const payload = Buffer.concat([Buffer.of(familyIp, 0, 0, 0), encodeAttribute(1, table), ...attributes])
  return { type: (subsystem << 8) | type, flags, payload }
}

/** Builders for netlink requests, each named after its `nft` command. */
export const commands = {
  addTable: (table: string) => command(0, 0, table),
  deleteTable: (table: string) => command(2, 0, table),
  flushTable: (table: string) => command(8, 0, table),
  addChain: (
    table: string,
    chain: string,
    type: 'filter' | 'nat',
    priority: number,
    hook: keyof typeof hooks = 'output',
  ) =>
    command(
      3,
      NLM_F_CREATE_APPEND,
      table,
      encodeAttribute(3, chain),
      nested(4, number(1, hooks[hook]), number(2, priority)),
      encodeAttribute(7, type),
    ),
  addRule: (table: string, chain: string, ...rule: NftStatement[]) =>
    command(6, NLM_F_CREATE_APPEND, table, encodeAttribute(2, chain), nested(4, ...rule.flat())),
}

/**
 * Runs the commands in a network namespace, as one transaction.
 * @throws {SystemCallError} if the kernel refuses a command.
 */
export function commitNftables(namespace: string, batch: readonly NetlinkRequest[]): void {
  const marker = (type: number) => ({ type, flags: 0, payload: Buffer.of(0, 0, 0, subsystem) })
  const messages = [marker(batchBegin), ...batch, marker(batchEnd)].map((request, sequence) =>
    encodeMessage({ ...request, flags: request.flags | NLM_F_REQUEST }, sequence),
  )
  const socket = new NetlinkSocket({ protocol: 'netfilter', namespace })
  try {
    socket.send(Buffer.concat(messages))
    // The kernel responds only to commands that fail.
    const refusal = socket.receive().messages.find(({ type }) => type === NLMSG_ERROR)
    if (refusal === undefined) return
    const hint = 'the kernel must have the modules nf_tables, nft_chain_nat, nft_nat and nft_ct'
    throw new SystemCallError('nftables', -refusal.payload.readInt32LE(0), hint)
  } finally {
    socket.close()
  }
}
