import { runInNewContext } from 'node:vm'
import { hasErrno, tryOr } from '../../env/expected-errors.js'
import { badRequest } from '../../model/errors.js'

/** Time limit for matching all regular expressions of a filter with all names. */
const patternTimeoutMs = 50

/**
 * Returns a predicate that tells which of `texts` match any of the regular expressions. Without any, all match.
 * @throws {SwarmError} InvalidArgument after the timeout, because a JavaScript regex can take exponential time.
 */
export function matchPatterns(
  sources: readonly string[],
  texts: readonly string[],
): (text: string) => boolean {
  if (sources.length === 0) return () => true
  const match = () => {
    const expressions = sources.flatMap(compile)
    return new Set(texts.filter((text) => expressions.some((expression) => expression.test(text))))
  }
  const isSimple = sources.every((source) => /^[\w.^$\- ]*$/.test(source))
  const matching = isSimple ? match() : runWithCpuLimit(match)
  if (matching !== undefined) return (text) => matching.has(text)
  throw badRequest(
    `invalid filter '${sources.join("', '")}': it takes too long to match; use a simpler expression`,
  )
}

/**
 * Runs `match`, and returns undefined if it exceeds its CPU time. V8's timeout measures wall time, which a busy host
 * can use up, so this retries until the CPU time is really spent.
 */
function runWithCpuLimit<T>(match: () => T): T | undefined {
  const start = process.cpuUsage()
  while (process.cpuUsage(start).user / 1000 < patternTimeoutMs / 2) {
    try {
      return runInNewContext('match()', { match }, { timeout: patternTimeoutMs }) as T
    } catch (error) {
      if (!hasErrno(error, 'ERR_SCRIPT_EXECUTION_TIMEOUT')) throw error
    }
  }
  return undefined
}

function compile(source: string): readonly RegExp[] {
  // As in Docker, an invalid pattern matches nothing.
  return tryOr([], () => [new RegExp(source)])
}
