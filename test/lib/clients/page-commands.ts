import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { withoutSwarmName } from './skep-cli.js'

/** The paths of the guides and of the reference. */
export const userPages = (): readonly string[] =>
  ['docs', 'docs/reference']
    .flatMap((directory) => readdirSync(directory).map((name) => `${directory}/${name}`))
    .filter((path) => path.endsWith('.md'))

/** One command of a page, or a whole block of them. */
export interface PageCommand {
  readonly page: string
  readonly line: number
  readonly text: string
  /** The output below the command; undefined in `sh` blocks, which show none. */
  readonly output: string | undefined
}

/** The commands in the `console` and `sh` blocks of a Markdown page, in their order. */
export function commandsIn(page: string, markdown: string): readonly PageCommand[] {
  return [...markdown.matchAll(/^ *```(console|sh)\n(.*?)^ *```$/gms)].flatMap(
    ({ 1: kind, 2: body = '', index }): readonly PageCommand[] => {
      const line = markdown.slice(0, index).split('\n').length + 1
      if (kind === 'sh') return [{ page, line, text: body.trim(), output: undefined }]
      return [...body.matchAll(/^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)/gm)].map((match) => ({
        page,
        line: line + body.slice(0, match.index).split('\n').length - 1,
        text: match[1] ?? '',
        output: match[2] ?? '',
      }))
    },
  )
}

/** The commands of a page that contain `part`. Fails if there is none. */
export function commandsOf(page: string, part: string): readonly [PageCommand, ...PageCommand[]] {
  const [first, ...more] = commandsIn(page, readFileSync(page, 'utf8')).filter(({ text }) =>
    text.includes(part),
  )
  assert.ok(first, `${page} has no command with ${part}`)
  return [first, ...more]
}

/**
 * The content of a file that a page shows in a block whose first line is `# NAME`. Fails if there is none.
 * @param heading the beginning of the heading below which to look. Default: the whole page.
 */
export function fileOf(page: string, name: string, heading?: string): string {
  const markdown = readFileSync(page, 'utf8')
  const section = heading === undefined ? markdown : markdown.split(`\n## ${heading}`)[1]
  const content = section?.split(`\n# ${name}\n`)[1]?.split('```')[0]
  return content ?? assert.fail(`${page} does not show ${name}`)
}

/** Parts that differ from run to run. They are replaced in both the page and the real output. */
const variable: readonly (readonly [RegExp, string])[] = [
  [/SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}/g, 'TOKEN'],
  [/\b[0-9a-z]{25}\b/g, 'ID'],
  // One short ID in fifty has no digit.
  [/\b(?=[a-z]*\d)[0-9a-z]{12}\b|^[a-z]{12}(?=  )/gm, 'ID'],
  [/\b(\d+|About an?|Less than a) (second|minute)s? ago/gi, 'TIME ago'],
  [/\bin (\d+|about an?|less than a) (second|minute|hour|day|week|month|year)s?\b/g, 'in TIME'],
  [/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME'],
  [/\b\d+(\.\d+)? (ms|s|[KMG]iB)\b/g, 'N $2'],
  [/\b\d+(\.\d+){3}\b/g, 'ADDRESS'],
  [/\b\d+\.\d+\.\d+(-simulated)?\b/g, 'VERSION'],
  [/[ \t]+/g, ' '],
  [/ $/gm, ''],
]

/** Whether a command printed what the page shows. In the page, `...` alone stands for any lines, and `…` for any text. */
export function showsOutput(expected: string, actual: string): boolean {
  const alike = (text: string) =>
    variable.reduce((done, [pattern, word]) => done.replace(pattern, word), text).trim()
  const pattern = alike(expected)
    .replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
    .replace(/\n\\\.\\\.\\\.$/, '(?:\\n[^]*)?')
    .replace(/^\\\.\\\.\\\.$\n?/gm, '[^]*?')
    .replaceAll('…', '.*')
  return new RegExp(`^${pattern}$`).test(
    alike(expected.startsWith('Swarm: ') ? actual : withoutSwarmName(actual)),
  )
}

/** Fails unless the page shows `actual`. `normalize` removes further parts that vary from both outputs. */
export function assertShows(
  { page, line, text, output = '' }: PageCommand,
  actual: string,
  normalize = (printed: string) => printed,
): void {
  assert.ok(showsOutput(normalize(output), normalize(actual)), `${page}:${line}: ${text} printed:\n${actual}`)
}
