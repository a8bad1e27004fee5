import { commaList, oneOf, type LabelParser } from './parsers.js'

const names = ['socket', 'proxy', 'host-network', 'memory-volume', 'missing-path'] as const
const cause = oneOf(...names)

/** A reason why `skep deploy` constrains a service. */
export type PinCause = (typeof names)[number]

export const pinCauses: LabelParser<readonly PinCause[]> = {
  expected: `${cause.expected}, comma-separated`,
  parse: commaList(cause.parse),
}
