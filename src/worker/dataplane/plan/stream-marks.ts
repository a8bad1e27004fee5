// nftables rules that mark the connections from the HTTP proxy (Traefik) to a task if they carry a WebSocket or
// server-sent events. Skep waits for open requests before it stops a task, but must not wait for these streams, which
// may never end. Neither the sockets nor Traefik reveal what a connection carries, so these rules look at the first
// bytes of each response.
import { nftChain } from './nft.js'

/** The bit in the conntrack mark of a connection that carries a WebSocket or an event stream. */
export const streamMark = 1
/**
 * Two marks are needed: the next request on the connection clears an event stream's, but a WebSocket's is permanent.
 */
const marks = { events: streamMark, upgraded: streamMark | 2 }

/** The size of Linux's TCP header, with its timestamps. */
const headerBytes = 32
/** The largest offset from the start of the TCP header at which older kernels can match bytes. */
const maxOffset = 255
const wordBytes = 12

const hex = (text: string) => `0x${Buffer.from(text).toString('hex')}`
const startsWith = (text: string) => `@th,${8 * headerBytes},${8 * text.length} ${hex(text)}`

/**
 * Returns matches that find `text` at any offset, although nftables can compare only at fixed offsets. The text has N
 * substrings of length `wordBytes`, which start at consecutive positions. Wherever the text is, one of them starts at
 * one of every Nth offset, so only those offsets need a rule.
 */
function matchAnyOffset(text: string): readonly string[] {
  const words = Array.from({ length: text.length - wordBytes + 1 }, (_, at) =>
    hex(text.slice(at, at + wordBytes)),
  )
  const matches = []
  for (let offset = maxOffset; offset > headerBytes; offset -= words.length)
    matches.push(`@th,${8 * offset},${8 * wordBytes} { ${words.join(', ')} }`)
  return matches
}

/** The chains that set `streamMark`. They see only plain HTTP/1, and only the first headers of a response. */
export const streamMarkRules: readonly string[] = [
  nftChain(
    'sk_mark-events',
    matchAnyOffset('text/event-stream').map((match) => `${match} ct mark set ${marks.events}`),
  ),
  nftChain('sk_mark-streams', [
    'type filter hook forward priority 3; policy accept;',
    `ct direction original ct mark ${marks.events} tcp flags & psh == psh ct mark set 0`,
    `ct direction reply ${startsWith('HTTP/1.1 101')} ct mark set ${marks.upgraded}`,
    `ct direction reply ${startsWith('HTTP/1.')} jump sk_mark-events`,
  ]),
]
