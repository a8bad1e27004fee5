// Builds the programs when npm installs the project from its source: in a clone, or from a Git URL.
import { execFileSync } from 'node:child_process'
import { mkdirSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'

// For a Git URL, npm runs `npm install` in a temporary clone, with this variable. Before pacote's pull request 494, it
// passes `--global` on. The clone then gets no packages, and the installation becomes a link to it.
const { _PACOTE_NO_PREPARE_: gitUrl, ...env } = process.env
const isLinkedByMistake = gitUrl !== undefined && env.npm_config_global === 'true'

/** @param {string[]} args */
const npm = (...args) => execFileSync('npm', args, { env, encoding: 'utf8' }).trim()

if (isLinkedByMistake) npm('ci', '--global=false', '--include=dev', '--ignore-scripts')
execFileSync(process.execPath, ['scripts/bundle.mjs'], { stdio: 'inherit' })
if (isLinkedByMistake) {
  // The user's command is about to unpack Skep here. Only because package.json has `bundleDependencies` does it wait
  // with the other packages, which it would otherwise write through the link.
  const installation = join(npm('root', '--global'), 'skep')
  unlinkSync(installation)
  mkdirSync(installation)
}
