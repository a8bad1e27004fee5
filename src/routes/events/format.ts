import { isOlderThan } from '../../model/api-version.js'

/** From this API version on, the event stream has its own media type, and events omit the legacy fields. */
const currentFormSince = '1.52'
const recordSeparator = '\u001e'

const byAccept = ['application/jsonl', 'application/x-ndjson', 'application/json-seq'] as const

/** Encodes events in the format that a client's API version and `Accept` header require. */
export class EventFormat {
  readonly contentType: string
  readonly #isLegacy: boolean

  /** @param accept the request's `Accept` header. */
  constructor(apiVersion: string, accept: string | undefined) {
    this.#isLegacy = isOlderThan(apiVersion, currentFormSince)
    const accepted = (accept ?? '').split(',').map((part) => part.split(';')[0]?.trim().toLowerCase())
    const chosen = byAccept.find((type) => accepted.includes(type))
    this.contentType = this.#isLegacy ? 'application/json' : (chosen ?? 'application/jsonl')
  }

  /** @param line one event as JSON, without a trailing newline. */
  encode(line: string): string {
    const text = this.#isLegacy ? line : withoutLegacyFields(line)
    return `${this.contentType === 'application/json-seq' ? recordSeparator : ''}${text}\n`
  }
}

const legacyFields = /^\{(?:"(?:status|id|from)":"(?:[^"\\]|\\.)*",)+/

/** Edits the JSON as text, because parsing it would round the nanosecond timestamp. */
function withoutLegacyFields(line: string): string {
  return line.replace(legacyFields, '{')
}
