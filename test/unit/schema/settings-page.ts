import { readFileSync } from 'node:fs'
import { labelDefinitions } from '../../../src/model/labels/index.js'
import type { LabelScope } from '../../../src/model/labels/table.js'

export const settingsPath = 'docs/settings.md'

/** Returns docs/settings.md with current tables. Each table follows a comment that names its scope. */
export function settingsPage(): string {
  return readFileSync(settingsPath, 'utf8').replaceAll(
    /(?<=<!-- labels: (swarm|service|container) -->\n\n)(?:\|.*\n)*/g,
    (_table, scope: LabelScope) => tableOf(scope),
  )
}

function tableOf(scope: LabelScope): string {
  const rows = [...labelDefinitions]
    .filter(([, { of }]) => of.includes(scope))
    .map(([name, { of, value, default: standard, doc, actsOn }]) => {
      const prefix = scope === 'swarm' && of.includes('service') ? 'Default for services. ' : ''
      const suffix = scope === 'service' && actsOn === 'containers' ? '. A change replaces the tasks' : ''
      const values = value.expected.replace(/ \(.*|, such as .*/, '')
      return `| \`${name}\` | ${values} | ${standard === undefined ? '' : `\`${standard}\``} | ${prefix}${doc}${suffix} |\n`
    })
  return `| Label | Values | Default | What it does |\n|---|---|---|---|\n${rows.join('')}`
}
