// Creates the man pages from the declarations that also feed `--help`, so that each option is described once.
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { resolveShellFiles, shellLoader } from '../scripts/shell-files.mjs'

/**
 * @typedef {{ term: string, text: string }} Item
 * @typedef {{ title?: string, usage: string, description: string, commands?: Item[], options: Item[] }} Topic
 * @typedef {object} Page
 * @property {string} name
 * @property {number} section
 * @property {string} summary
 * @property {string} version
 * @property {string} date as 2026-12-31
 * @property {readonly Topic[]} topics the program, then its subcommands, which each get a section
 * @property {string} more the last sections, in the format man(7)
 */

const { features, loadProgram, fullName, helpPage } = await importDeclarations()

/** @type {Topic} */
export const skepdTopic = helpPage
export const skepTopics = topicsOf(await loadProgram(Object.values(features)))

/** @param {Page} page @returns {string} the page in the format man(7). */
export function manPage({ name, section, summary, version, date, topics: [program, ...commands], more }) {
  return [
    `.TH ${name.toUpperCase()} ${section} ${date} "Skep ${version}" "Skep"`,
    // Hyphenation would split flags and paths.
    '.nh',
    '.ad l',
    '.SH NAME',
    `${name} \\- ${escaped(summary)}`,
    '.SH SYNOPSIS',
    ...body(program, '.SH DESCRIPTION'),
    ...commands.flatMap((topic) => [`.SH ${topic.title.toUpperCase()}`, ...body(topic, '.PP')]),
    more,
  ].join('\n')
}

/** Compiles the declarations and imports them. The file must be inside the project to find its packages. */
async function importDeclarations() {
  mkdirSync('dist', { recursive: true })
  const directory = mkdtempSync(resolve('dist/man-'))
  const outfile = `${directory}/declarations.js`
  const contents = ['cli/program', 'cli/help', 'daemon/options']
    .map((name) => `export * from './${name}.ts'`)
    .concat("export * as features from './features/index.ts'")
    .join('\n')
  try {
    await build({
      stdin: { contents, resolveDir: 'src' },
      outfile,
      bundle: true,
      packages: 'external',
      format: 'esm',
      platform: 'node',
      plugins: [resolveShellFiles],
      loader: shellLoader,
    })
    return await import(pathToFileURL(outfile).href)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** @param {import('commander').Command} command @returns {Topic[]} the command, and all commands below it. */
function topicsOf(command) {
  const help = command.createHelp()
  const topic = {
    title: fullName(command),
    usage: help.commandUsage(command),
    description: command.description(),
    commands: command.commands.map((each) => ({ term: each.name(), text: each.summary() })),
    options: [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)].map((option) => ({
      term: help.optionTerm(option),
      text: help.optionDescription(option),
    })),
  }
  return [topic, ...command.commands.flatMap(topicsOf)]
}

/**
 * @param {Topic} topic
 * @param {string} heading goes between the usage and the description
 */
function body({ usage, description, commands = [], options }, heading) {
  return [
    `.B ${escaped(usage)}`,
    heading,
    ...description.split('\n').map(textLine),
    ...list('Commands', commands),
    ...list('Options', options),
  ]
}

/** An empty line starts a paragraph. An indented line, such as an example, stays a line of its own. @param {string} line */
function textLine(line) {
  if (line === '') return '.PP'
  return line.startsWith(' ') ? `.in +4n\n.ti -2n\n${escaped(line.trim())}\n.in` : escaped(line)
}

/** @param {string} title @param {readonly Item[]} items */
function list(title, items) {
  const entries = items.flatMap(({ term, text }) => ['.TP', `.B ${escaped(term.trim())}`, escaped(text)])
  return items.length === 0 ? [] : [`.SS ${title}`, ...entries]
}

/** @param {string} text */
function escaped(text) {
  return text.replaceAll('\\', '\\e').replaceAll('-', '\\-').replace(/^[.']/, '\\&$&')
}
