// Computes shell completions. The scripts of `skep completion` run `skep __complete WORDS...`, which walks the tree of
// commands to find what may follow.
import type { CommandUnknownOpts, Option } from 'commander'
import { argumentValues } from '../help.js'
import { isKind, fetchNames, type Candidate, type Kind } from './live-names.js'

interface Completion {
  readonly candidates: readonly Candidate[]
  /** True if the shell should also offer file names. */
  readonly files: boolean
}

type NamesOf = (kind: Kind) => Promise<readonly Candidate[]>

/** Cobra's codes that tell the shell whether to offer file names, and whether to add a space after the word. */
const directives = { withFiles: ':0', withoutFiles: ':4', withoutFilesOrSpace: ':6' }

/**
 * Prints one completion per line, then a directive that tells the shell whether to offer file names too. This is the
 * format that the Docker CLI expects from its plugins.
 * Source: spf13/cobra, ShellCompDirective.
 */
export async function printCompletion(
  program: CommandUnknownOpts,
  words: readonly string[],
  hasSwarm: boolean,
): Promise<void> {
  const namesOf = hasSwarm ? fetchNames : () => Promise.resolve([])
  const { candidates, files } = await complete(program, words, namesOf)
  for (const { value, summary } of candidates) {
    console.log(summary === undefined ? value : `${value}\t${summary}`)
  }
  // The shell must add no space after `KEY=`, because the value follows.
  const isKey = candidates.length > 0 && candidates.every(({ value }) => value.endsWith('='))
  if (files) console.log(directives.withFiles)
  else console.log(isKey ? directives.withoutFilesOrSpace : directives.withoutFiles)
}

/**
 * Lists the completions of the last word.
 * @param words the command line after the program's name, up to the cursor.
 */
export async function complete(
  program: CommandUnknownOpts,
  words: readonly string[],
  namesOf: NamesOf,
): Promise<Completion> {
  const typed = words.at(-1) ?? ''
  const { candidates, files } = await listCandidates(
    program,
    words.slice(0, -1),
    typed.startsWith('-'),
    namesOf,
  )
  return { candidates: candidates.filter(({ value }) => value.startsWith(typed)), files }
}

function listCandidates(
  program: CommandUnknownOpts,
  before: readonly string[],
  isFlag: boolean,
  namesOf: NamesOf,
): Completion | Promise<Completion> {
  let command = program
  let position = 0
  let needsValue: Option | undefined
  for (const word of before) {
    const subcommand = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word))
    if (needsValue !== undefined) needsValue = undefined
    else if (word.startsWith('-'))
      needsValue = listOptions(command).find(
        ({ required, optional, short, long }) => (required || optional) && [short, long].includes(word),
      )
    else if (subcommand === undefined) position++
    else command = subcommand
  }
  if (needsValue !== undefined) return listValues(needsValue.flags.replace(/.*[<[]|[>\]]/g, ''), namesOf)
  if (isFlag) {
    const candidates = listOptions(command).map(({ long = '', description }) => ({
      value: long,
      summary: description,
    }))
    return { candidates, files: false }
  }
  const argument =
    command.registeredArguments[position] ?? command.registeredArguments.find(({ variadic }) => variadic)
  if (argument !== undefined) return listValues(argumentValues(argument), namesOf)
  const subcommands = position === 0 ? command.commands : []
  return {
    candidates: subcommands.map((each) => ({ value: each.name(), summary: each.summary() })),
    files: false,
  }
}

function listOptions(command: CommandUnknownOpts): readonly Option[] {
  const help = command.createHelp()
  return [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)]
}

/**
 * Lists the values for a placeholder: names from the swarm for `SERVICE|STACK`, the words themselves for `text|json`,
 * paths for `FILE` and the like, and the left side for `KEY=VALUE` or `SERVICE=N`.
 */
async function listValues(pattern: string, namesOf: NamesOf): Promise<Completion> {
  if (['FILE', 'DIR', 'SOURCE', 'TARGET'].includes(pattern)) return { candidates: [], files: true }
  const lists = pattern.split('|').map(async (word): Promise<readonly Candidate[]> => {
    const kind = word.replace(/=.*/, '')
    if (!isKind(kind)) return /^[a-z]+$/.test(word) ? [{ value: word }] : []
    const names = await namesOf(kind)
    return word === kind ? names : names.map(({ value }) => ({ value: `${value}=` }))
  })
  return { candidates: (await Promise.all(lists)).flat(), files: false }
}
