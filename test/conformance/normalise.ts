import type { Reply } from '../lib/clients/http-client.js'

/** The parts of a response that are compared: everything that is stable from run to run. */
export interface NormalisedResponse {
  readonly status: number
  /** Null when the header is absent. */
  readonly contentType: string | null
  /** The Docker-specific headers that are present. For `Server`, it also records the format of the value. */
  readonly headers: readonly string[]
  /** True if the JSON body ends with a newline. */
  readonly finalNewline: boolean
  /** The parsed JSON, or the text. Null for no body. */
  readonly body: unknown
}

/** Maps run-specific strings (object IDs, host name, addresses) to stable placeholder names. */
export type Names = ReadonlyMap<string, string>

const dockerHeaders = ['api-version', 'docker-experimental', 'ostype', 'server']

/**
 * Replaces the IDs, times, keys and machine-specific numbers in a response with placeholders.
 * @param pick keeps only these fields of the body.
 */
export function normalise(reply: Reply, names: Names, pick?: readonly string[]): NormalisedResponse {
  const contentType = reply.headers['content-type'] ?? null
  const isJson = contentType?.startsWith('application/json') === true && reply.text !== ''
  return {
    status: reply.status,
    contentType,
    headers: dockerHeaders.flatMap((name) => {
      const value = reply.headers[name]
      if (typeof value !== 'string') return []
      return [name === 'server' ? `server: ${value.replace(/[0-9][^ ]*/, '<version>')}` : name]
    }),
    finalNewline: reply.text.endsWith('\n'),
    body: isJson
      ? normaliseList(normaliseValue(picked(parse(reply.text), pick), '', names))
      : normaliseText(reply.text, names) || null,
  }
}

/** Parses one JSON value, or a stream of JSON lines into a list. */
function parse(text: string): unknown {
  const lines = text.trimEnd().split('\n')
  const values = lines.map((line) => JSON.parse(line) as unknown)
  return values.length === 1 ? values[0] : values
}

function picked(body: unknown, fields: readonly string[] | undefined): unknown {
  if (fields === undefined) return body
  return Object.fromEntries(Object.entries(body as object).filter(([key]) => fields.includes(key)))
}

/** Gives a list a stable order, because the API sorts by random IDs. The API's order is asserted elsewhere. */
function normaliseList(body: unknown): unknown {
  if (!Array.isArray(body)) return body
  return body
    .map((item: unknown) => ({ item, text: JSON.stringify(item) }))
    .sort((a, b) => (a.text < b.text ? -1 : 1))
    .map(({ item }) => item)
}

/** Engines list a container's mounts and host ports in arbitrary order. */
const unordered: ReadonlySet<string> = new Set(['.Mounts', '.Status.PortStatus.Ports'])

function normaliseValue(value: unknown, path: string, names: Names): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => normaliseValue(item, `${path}[]`, names))
    return unordered.has(path) ? normaliseList(items) : items
  }
  if (typeof value === 'object' && value !== null) {
    const entries = Object.entries(value).map(([key, item]): [string, unknown] => [
      normaliseText(key, names),
      normaliseValue(item, `${path}.${key}`, names),
    ])
    return Object.fromEntries(entries)
  }
  if (typeof value === 'number' && variesByRun.test(path)) return value > 0 ? '<number>' : value
  if (typeof value === 'string') {
    if (path.endsWith('.CertIssuerPublicKey')) return '<public key>'
    if (path.endsWith('.EngineVersion')) return '<version>'
    if (path.endsWith('.Peers[].Name')) return '<peer>'
    return normaliseText(value, names)
  }
  return value
}

/** Values that vary between runs: versions count all writes of the cluster, and PIDs and sizes depend on the machine. */
const variesByRun =
  /(\.Version\.Index|\.JobIteration\.Index|\.PID|\.Description\.Resources\.(NanoCPUs|MemoryBytes)|\.DriverState\.Options\..*|\.time|\.timeNano)$/

const zeroTime = '0001-01-01T00:00:00Z'

function normaliseText(text: string, names: Names): string {
  let result = text
  // Replace only whole words, because a short host name can occur inside an ID.
  for (const [value, name] of names) {
    result = result.replace(new RegExp(`(?<!\\w)${escapeRegExp(value)}(?!\\w)`, 'g'), `<${name}>`)
  }
  return (
    result
      .replace(/SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}/g, '<join token>')
      .replace(/SWMKEY-1-[A-Za-z0-9+/]{43}/g, '<unlock key>')
      .replace(
        /-----BEGIN CERTIFICATE-----\n[A-Za-z0-9+/=\n]+\n-----END CERTIFICATE-----\n/g,
        '<certificate>',
      )
      // Match only Go's RFC 3339 format, which has no trailing zeros. Other formats show up as a difference.
      .replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{0,8}[1-9])?Z/g, (time) =>
        time === zeroTime ? time : '<time>',
      )
      .replace(/\b[0-9a-f]{64}\b/g, '<64 hex digits>')
      .replace(/\b[0-9a-f]{12}\b/g, '<12 hex digits>')
      .replace(/\b[0-9a-z]{25}\b/g, '<id>')
      .replace(/\b10\.\d+\.\d+\.\d+(?=\/\d+|\b)/g, '<address>')
  )
}

function escapeRegExp(text: string): string {
  return text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
}
