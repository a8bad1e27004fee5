import { readdirSync, readFileSync } from 'node:fs'

/**
 * Collects the licences of bundled packages and of the Compose schema, which must be distributed with their code.
 * @param {readonly string[]} files the bundled files, including our own
 * @returns {string} one text, sorted by package name
 */
export function licencesOf(files) {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []))
  const texts = [...folders].sort().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'))
    const file = readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry))
    const text = file === undefined ? '' : `\n${readFileSync(`${folder}/${file}`, 'utf8')}`
    return `${name} ${version}: ${license}\n${text}`
  })
  const schema = `compose-spec.json: Apache-2.0\n\n${readFileSync('src/compose/compose-spec.LICENSE', 'utf8')}`
  return [...texts, schema].join(`\n${'-'.repeat(80)}\n`)
}
