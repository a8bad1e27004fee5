import { posix } from 'node:path'
import { tryOr } from '../../env/expected-errors.js'
import { parseDurationMs } from '../text/duration.js'
import { parseIp } from '../networks/ip.js'
import { tryParseJson } from '../text/json.js'
import { parseBytes } from '../text/units.js'

/** The parser of a label's value. */
export interface LabelParser<T> {
  /**
   * Describes the valid values, for errors and the documentation. An error reads `invalid label NAME=VALUE: want
   * EXPECTED`.
   */
  readonly expected: string
  /** Returns undefined for an invalid value. */
  readonly parse: (text: string) => T | undefined
  /** Matches the valid values that builds before cluster version 3 cannot parse. */
  readonly newerSpelling?: RegExp
}

export const daysOrWeeks = /\d\.?[dw]/

export function oneOf<const T extends string>(...values: readonly T[]): LabelParser<T> {
  const expected = values.join(', ').replace(/, (?=[^,]*$)/, ' or ')
  return { expected, parse: (text) => values.find((value) => value === text) }
}

export function matching(pattern: RegExp, expected: string): LabelParser<string> {
  return { expected, parse: (text) => (pattern.test(text) ? text : undefined) }
}

/** Returns a parser of comma-separated items. The list is invalid if one of them is. */
export function commaList<T>(parseItem: (item: string) => T | undefined): LabelParser<readonly T[]>['parse'] {
  return (text) => {
    const items = text.split(',').map((item) => parseItem(item.trim()))
    return items.every((item) => item !== undefined) ? items : undefined
  }
}

/** Accepts any text. The code that uses it must check it. */
export const anyText = (expected: string): LabelParser<string> => ({ expected, parse: (text) => text })

/** Accepts any text, because `checkSchedule` needs the time zone too. A step may have a start, as in `0/15`. */
export const schedule: LabelParser<string> = {
  ...anyText('a schedule such as "0 3 * * *"'),
  newerSpelling: /(^|[\s,])\w*\//,
}

/** Parses a duration into milliseconds. The limits are durations too. */
export function duration(least: string, most?: string): LabelParser<number> {
  const leastMs = parseDurationMs(least)
  const mostMs = most === undefined ? Infinity : parseDurationMs(most)
  return {
    expected: `a duration ${most === undefined ? `of at least ${least}` : `from ${least} to ${most}`}, such as 10m`,
    newerSpelling: daysOrWeeks,
    parse(text) {
      const ms = durationMs(text)
      return ms !== undefined && ms >= leastMs && ms <= mostMs ? ms : undefined
    },
  }
}

/** Parses a duration into milliseconds. Returns undefined if it is malformed or negative. */
export function durationMs(text: string): number | undefined {
  // Drop the parser's error. The error for the label lists the valid values, which helps the user more.
  const ms = tryOr(-1, () => parseDurationMs(text))
  return ms < 0 ? undefined : ms
}

export const stringList: LabelParser<readonly string[]> = {
  expected: 'a JSON array of paths',
  parse(text) {
    const list = tryParseJson(text)
    return Array.isArray(list) && list.every((item) => typeof item === 'string') ? list : undefined
  },
}

/** Parses paths in a container, and normalises them. The word `all` stays as it is. */
export const mountPaths: LabelParser<readonly string[]> = {
  expected: 'all, or absolute paths, comma-separated',
  parse: commaList((name) => (name.startsWith('/') ? posix.resolve(name) : oneOf('all').parse(name))),
}

/** `host` is empty if the label names only a port. */
export const listenAddress: LabelParser<{ readonly host: string; readonly port: number }> = {
  expected: 'a port with an optional IP address (:2376, 10.0.0.1:2376, [::]:2376)',
  parse(text) {
    const [, ipv6, ipv4 = '', digits] = /^(?:\[(.+)\]|([\d.]*)):(\d{1,5})$/.exec(text) ?? []
    const host = ipv6 ?? ipv4
    const port = Number(digits)
    const isValidPort = port > 0 && port < 65_536
    return isValidPort && (host === '' || parseIp(host)) ? { host, port } : undefined
  },
}

export const hostNames: LabelParser<readonly string[]> = {
  expected: 'host names or IP addresses, comma-separated',
  parse: commaList((name) => {
    const isValid = parseIp(name) !== undefined || /^[a-z\d-]+(\.[a-z\d-]+)*$/i.test(name)
    return isValid ? name.toLowerCase() : undefined
  }),
}

export const percentOrOff: LabelParser<number | 'off'> = {
  expected: '1% to 99%, or off',
  parse(text) {
    if (text === 'off') return text
    return /^[1-9]\d?%$/.test(text) ? Number.parseInt(text) : undefined
  },
}

/** Parses a size in bytes. `off` is 0. */
export const sizeOrOff: LabelParser<number> = {
  expected: 'off or a size of at least 1m, such as 100m or 2g',
  parse(text) {
    if (text === 'off') return 0
    const bytes = parseBytes(text) ?? 0
    return bytes >= 2 ** 20 ? bytes : undefined
  },
}

export const webUrl: LabelParser<URL> = {
  expected: 'an http or https URL',
  parse(text) {
    const url = URL.canParse(text) ? new URL(text) : undefined
    return url?.protocol === 'http:' || url?.protocol === 'https:' ? url : undefined
  },
}
