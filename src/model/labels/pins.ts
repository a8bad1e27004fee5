import { commaList, oneOf, type LabelParser } from './parsers.js'

const names = ['socket', 'proxy', 'host-network', 'memory-volume', 'missing-path'] as const
const cause = oneOf(...names)

/**
 * A reason why `skep deploy` has added a placement constraint to a service, which "pins" it to certain nodes. The label
 * `skep.pinned` records the reasons, so that errors about placement can explain the constraint.
 */
export type PinCause = (typeof names)[number]

export const pinCauses: LabelParser<readonly PinCause[]> = {
  expected: `${cause.expected}, comma-separated`,
  parse: commaList(cause.parse),
}
