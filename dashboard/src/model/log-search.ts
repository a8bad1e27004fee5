/** The parameters of the page of logs. Times are in RFC 3339. */
export interface LogSearch {
  readonly stack?: string | undefined
  /** An ID or a name. */
  readonly service?: string | undefined
  readonly task?: string | undefined
  readonly node?: string | undefined
  readonly text?: string | undefined
  readonly since?: string | undefined
  readonly until?: string | undefined
  /** The page shows the lines before and after this time. Without it, the first after `since`, or else the newest. */
  readonly at?: string | undefined
}

const names = ['stack', 'service', 'task', 'node', 'text', 'since', 'until', 'at'] as const

export function parseLogSearch(query: URLSearchParams): LogSearch {
  return Object.fromEntries(names.map((name) => [name, query.get(name) || undefined]))
}

/** Returns the address of the page of logs. `at` may also be in Unix ms. */
export function logsHref({
  at,
  ...rest
}: Omit<LogSearch, 'at'> & { readonly at?: string | number | undefined }): string {
  const search = { ...rest, at: typeof at === 'number' ? new Date(at).toISOString() : at }
  const query = new URLSearchParams()
  for (const name of names) if (search[name]) query.set(name, search[name])
  return `/ui/logs?${query.toString()}`
}

/** Returns the time that the page is centred on, inside the period. Undefined means the end of the period. */
export function findAnchor({ since, until, at = since }: LogSearch): string | undefined {
  if (at === undefined || (until !== undefined && Date.parse(at) >= Date.parse(until))) return undefined
  return since !== undefined && Date.parse(at) <= Date.parse(since) ? since : at
}

type Bound = 'since' | 'until'

/** The form's "To" includes its second, but the API's `until` does not. */
const boundOffsetsMs: Readonly<Record<Bound, number>> = { since: 0, until: 1000 }

/** Formats Unix ms in UTC. Returns undefined unless the year has four digits, as RFC 3339 requires. */
function tryFormatTime(ms: number): string | undefined {
  const date = new Date(ms)
  const year = date.getUTCFullYear()
  return year >= 0 && year <= 9999 ? date.toISOString() : undefined
}

/** Converts a bound of the period to the value of an `<input type="datetime-local">`. Returns '' if it is invalid. */
export function toLocalInput(bound: Bound, time = ''): string {
  const ms = Date.parse(time) - boundOffsetsMs[bound]
  return tryFormatTime(ms - new Date(ms).getTimezoneOffset() * 60_000)?.slice(0, 19) ?? ''
}

/** The reverse of `toLocalInput`. Returns undefined if the value is empty or invalid. */
export function fromLocalInput(bound: Bound, value: string): string | undefined {
  return tryFormatTime(Date.parse(value) + boundOffsetsMs[bound])
}
