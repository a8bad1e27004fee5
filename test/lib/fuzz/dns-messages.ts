import { encode, type RecordType } from 'dns-packet'
import { below, pick, type Grammar } from './mutations.js'

const names = [
  'web',
  'tasks.web',
  'web.shop',
  'a.example',
  '2.1.0.10.in-addr.arpa',
  '.',
  `${'a.'.repeat(126)}a`,
]
const types: readonly RecordType[] = ['A', 'A', 'AAAA', 'PTR', 'SRV', 'MX', 'TXT', 'AXFR']
/** Names that point to themselves, point beyond the end, or have a label of a reserved kind. */
const oddNames = ['c00c', '0161c00c', 'ffff', '4061', '3f']

/** Generates DNS queries, some with wrong counts or names. */
export const dnsQuery: Grammar = (random) => {
  const udpPayloadSize = pick(random, [0, 512, 65_535])
  const options = {
    type: 'OPT',
    name: '.',
    udpPayloadSize,
    extendedRcode: 0,
    ednsVersion: below(random, 2),
    flags: 0,
    flag_do: false,
    options: [] as never[],
  } as const
  const query = encode({
    id: below(random, 65_536),
    flags: random() < 0.8 ? 0x100 : below(random, 0x8000),
    questions: [{ name: pick(random, names), type: pick(random, types) }],
    additionals: random() < 0.5 ? [options] : [],
  })
  if (random() < 0.1) query.writeUInt16BE(pick(random, [0, 2, 65_535]), pick(random, [4, 6, 8, 10]))
  if (random() < 0.1) query.write(pick(random, oddNames), 12, 'hex')
  return query
}

/** Adds the length prefix that a DNS message has over TCP. */
export function dnsFrame(message: Buffer): Buffer {
  return Buffer.concat([Buffer.of((message.length >> 8) & 0xff, message.length & 0xff), message])
}
