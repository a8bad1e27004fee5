import { parseBytes } from '../units.js'
import type { LabelParser } from './parsers.js'

export const percentOrOff: LabelParser<number | 'off'> = {
  expected: '1% to 99%, or off',
  parse: (text) => (text === 'off' ? text : /^[1-9]\d?%$/.test(text) ? Number.parseInt(text) : undefined),
}

/** Parses a size in bytes. `off` is 0. */
export const sizeOrOff: LabelParser<number> = {
  expected: 'off or a size of at least 1m, such as 100m or 2g',
  parse(text) {
    const bytes = parseBytes(text) ?? 0
    return text === 'off' ? 0 : bytes >= 2 ** 20 ? bytes : undefined
  },
}
