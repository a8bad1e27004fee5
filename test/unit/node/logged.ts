import type { TestContext } from 'node:test'
import type { Env } from '../../../src/env/env.js'
import { written } from '../../lib/fakes/log-fields.js'

/** Returns a list that collects the fields of each log line of one level, until the test ends. */
export function logged(t: TestContext, { log }: Env, level: 'debug' | 'warn' | 'error'): readonly object[] {
  const lines: object[] = []
  t.mock.method(log, level, (fields: object) => void lines.push(written(fields)))
  return lines
}
