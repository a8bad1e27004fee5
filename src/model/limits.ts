// The limits on what users send. `npm run schema` writes this table into docs/reference/limits.md.
import { formatBytes } from './text/units.js'

export interface InputLimit {
  /** The input, as the documentation names it. It may contain Markdown. */
  readonly input: string
  /** The largest amount that is accepted. */
  readonly max: number
  /** `bytes`, or the plural noun for what is counted. */
  readonly unit: string
}

const kibibytes = 2 ** 10
const mebibytes = 2 ** 20

export const limits = {
  // Files, which `skep` reads.
  shippedBytes: {
    input: 'A file or directory that [travels with a project](../deploy.md#files-of-the-project)',
    max: 8 * mebibytes,
    unit: 'bytes',
  },
  shippedEntries: { input: 'Such a directory', max: 2000, unit: 'files' },

  // Requests, which `skepd` reads.
  bodyBytes: {
    input: 'The body of a request, except for an archive or an image',
    max: 8 * mebibytes,
    unit: 'bytes',
  },
  bodyValues: { input: 'Such a body', max: 10_000, unit: 'JSON values' },
  bodyValuesWithPorts: {
    input: 'The body for a service, stack or container, where a range has an entry for each port',
    max: 500_000,
    unit: 'JSON values',
  },
  jsonDepth: { input: 'Nesting in a request', max: 1000, unit: 'levels' },
  modelDepth: { input: 'Nesting in a Compose model that is sent to the API', max: 64, unit: 'levels' },
  modelValues: { input: 'The specs that such a model yields', max: 25_000, unit: 'JSON values' },
  endpointBytes: {
    input: 'The published ports of a service, as JSON. That is about 8,000 ports',
    max: 640 * kibibytes,
    unit: 'bytes',
  },
} as const satisfies Readonly<Record<string, InputLimit>>

/** Formats a limit as errors and the documentation name it, such as `8 MiB` or `2,000 files`. */
export function formatLimit({ max, unit }: InputLimit): string {
  // `toLocaleString` would load the locale data, which costs a command several milliseconds.
  return unit === 'bytes' ? formatBytes(max) : `${String(max).replace(/\B(?=(\d{3})+$)/g, ',')} ${unit}`
}
