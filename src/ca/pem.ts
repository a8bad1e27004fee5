export interface PemBlock {
  /** The word after BEGIN, such as `CERTIFICATE`. */
  readonly label: string
  /** RFC 1421 headers, in the order of the file. */
  readonly headers: ReadonlyMap<string, string>
  readonly der: Buffer
}

const block = /-----BEGIN ([A-Z0-9 ]+)-----\r?\n([\s\S]*?)-----END \1-----/g

/** Returns all well-formed PEM blocks. Ignores the text around them, as Go does. */
export function parsePem(text: string): PemBlock[] {
  return [...text.matchAll(block)].map(([, label = '', body = '']) => {
    const headers = new Map<string, string>()
    const base64: string[] = []
    for (const line of body.split(/\r?\n/)) {
      const at = line.indexOf(':')
      if (at === -1) base64.push(line.trim())
      else headers.set(line.slice(0, at).trim(), line.slice(at + 1).trim())
    }
    return { label, headers, der: Buffer.from(base64.join(''), 'base64') }
  })
}

/** Formats one PEM block, with lines of 64 characters and a final newline. */
export function formatPem(
  label: string,
  der: Uint8Array,
  headers: ReadonlyMap<string, string> = new Map(),
): string {
  const base64 = Buffer.from(der).toString('base64')
  const lines = base64.match(/.{1,64}/g) ?? []
  const head = [...headers].map(([name, value]) => `${name}: ${value}`)
  if (head.length > 0) head.push('')
  return [`-----BEGIN ${label}-----`, ...head, ...lines, `-----END ${label}-----`, ''].join('\n')
}

/** Strips the headers of all PEM blocks and the text around them. Returns '' if there is no block. */
export function normalizePem(text: string): string {
  return parsePem(text)
    .map(({ label, der }) => formatPem(label, der))
    .join('')
}
