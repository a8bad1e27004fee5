import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { inspect } from 'node:util'

/** Formats an unexpected error with its stack and causes, for developers. */
export function stackTrace(error: unknown): string {
  return withSourcePositions(inspect(error))
}

/**
 * Replaces positions in compiled files with source positions, such as `src/env/id.ts:12:3`. Node.js does this too with
 * `--enable-source-maps`, but then reads all source maps at startup.
 */
export function withSourcePositions(text: string): string {
  const maps = new Map<string, SourceMap | undefined>()
  return text.replace(
    /(?:file:\/\/)?([^\s():]+\.js):(\d+):(\d+)/g,
    (position, path: string, line: string, column: string) => {
      if (!maps.has(path)) maps.set(path, readSourceMap(`${path}.map`))
      const entry = maps.get(path)?.findEntry(Number(line) - 1, Number(column) - 1)
      if (entry === undefined || !('originalSource' in entry)) return position
      const source = entry.originalSource.replace(/^(\.\.\/)+/, '')
      return `${source}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
    },
  )
}

function readSourceMap(path: string): SourceMap | undefined {
  if (!existsSync(path)) return undefined
  return new SourceMap(JSON.parse(readFileSync(path, 'utf8')) as ConstructorParameters<typeof SourceMap>[0])
}
