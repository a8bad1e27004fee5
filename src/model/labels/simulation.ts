// The parsers of the `skep.sim.*` labels. A simulated node runs no real containers, and these labels script how its
// pretended ones behave. For example, `skep.sim.exit=1@500ms` makes a container exit with code 1 after 500 ms.

import { daysOrWeeks, durationMs, type LabelParser } from './parsers.js'

export const exit: LabelParser<{ readonly code: number; readonly afterMs: number }> = {
  expected: 'CODE@DURATION, such as 1@500ms',
  newerSpelling: daysOrWeeks,
  parse(text) {
    const [, code, after = ''] = /^(\d{1,3})@(.+)$/.exec(text) ?? []
    const afterMs = durationMs(after)
    return Number(code) > 255 || afterMs === undefined ? undefined : { code: Number(code), afterMs }
  },
}

interface HealthChange {
  readonly status: 'healthy' | 'unhealthy'
  readonly afterMs: number
}

export const health: LabelParser<readonly HealthChange[]> = {
  expected: 'healthy@DURATION or unhealthy@DURATION, comma-separated in the order of time',
  newerSpelling: daysOrWeeks,
  parse(text) {
    const changes: HealthChange[] = []
    for (const part of text.split(',')) {
      const [, status, after = ''] = /^(healthy|unhealthy)@(.+)$/.exec(part.trim()) ?? []
      const afterMs = durationMs(after)
      if (afterMs === undefined || afterMs < (changes.at(-1)?.afterMs ?? 0)) return undefined
      changes.push({ status: status === 'healthy' ? 'healthy' : 'unhealthy', afterMs })
    }
    return changes
  },
}

export const log: LabelParser<{ readonly line: string; readonly intervalMs: number }> = {
  expected: 'LINE@INTERVAL, such as hello@1s, with an interval of at least 1ms',
  newerSpelling: daysOrWeeks,
  parse(text) {
    const at = text.lastIndexOf('@')
    const intervalMs = durationMs(text.slice(at + 1)) ?? 0
    return at < 0 || intervalMs < 1 ? undefined : { line: text.slice(0, at), intervalMs }
  },
}

export const delayOrFailure: LabelParser<{ readonly delayMs: number } | 'fail'> = {
  expected: 'a duration such as 1500ms, or fail',
  newerSpelling: daysOrWeeks,
  parse(text) {
    if (text === 'fail') return text
    const delayMs = durationMs(text)
    return delayMs === undefined ? undefined : { delayMs }
  },
}
