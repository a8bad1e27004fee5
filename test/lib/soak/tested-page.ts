// Fills in the dates of docs/tested.md.
import assert from 'node:assert/strict'
import type { Ledger } from './ledger.js'

export const pagePath = 'docs/tested.md'

/**
 * Rewrites the last column of each row whose third column names tests, as paths in backticks.
 * @param files `all`: every test file. `long`: those of the rotation.
 * @throws if a path is not the start of any file's.
 */
export function withDates(
  page: string,
  ledger: Ledger,
  files: { readonly all: readonly string[]; readonly long: readonly string[] },
): string {
  return page.replaceAll(
    /^(\|[^|]+\|[^|]+\|([^|]*`[^|]*)\|)[^|]*\|$/gm,
    (_, start: string, tests: string) => {
      const named = [...tests.matchAll(/`(.+?)`/g)].flatMap(([, name]) => {
        const found = files.all.filter((file) => file.startsWith(`${name}.`) || file.startsWith(`${name}/`))
        assert.ok(found.length > 0, `${pagePath} names the test ${name}, which does not exist`)
        return found
      })
      const long = named.filter((file) => files.long.includes(file))
      return `${start} ${lastRun(long, ledger)} |`
    },
  )
}

/** A claim is as old as the oldest of its tests. */
function lastRun(files: readonly string[], ledger: Ledger): string {
  const rows = files.flatMap((file) => ledger.get(file) ?? [])
  const failed = rows.find(({ result }) => result === 'failed')
  if (failed !== undefined) return `**Failed** on ${failed.date.slice(0, 10)}`
  if (rows.length < files.length) return 'No record'
  const [oldest] = rows.map(({ date }) => date.slice(0, 10)).sort()
  return oldest ?? 'Each commit'
}
