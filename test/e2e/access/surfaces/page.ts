import { readFileSync } from 'node:fs'

/** One name in the table "On a host" of `docs/contributing/threat-model.md`. */
export interface Entry {
  readonly name: string
  readonly pattern: RegExp
  /** The words of `try.pl` for the things that other users may do. */
  readonly allowed: readonly string[]
}

/** In a name, `…` stands for any text without a slash, and a final slash for a directory with all its contents. */
export function documentedSurfaces(): readonly Entry[] {
  const table = /^\| Name \| Use \| Other users .*?\n\n/ms.exec(
    readFileSync('docs/contributing/threat-model.md', 'utf8'),
  )
  return (table?.[0] ?? '')
    .trim()
    .split('\n')
    .slice(2)
    .flatMap((line) => {
      const [names = '', , abilities = ''] = line.slice(2, -2).split(' | ')
      return [...names.matchAll(/`(.+?)`/g)].map(([, name = '']) => {
        const source = name
          .replaceAll(/[.*[\]]/g, '\\$&')
          .replaceAll('…', '[^/]*')
          .replace(/\/$/, '(/.*)?')
        return { name, pattern: new RegExp(`^${source}$`), allowed: abilities.split(', ') }
      })
    })
}
