import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { latestClusterVersion, type FeatureGate } from '../../../src/model/cluster/cluster-version.js'
import { skepdPath } from '../cluster/programs.js'

/** Tests pretend that the next cluster version adds a table and a label which exist already. */
export const invented: FeatureGate = {
  since: latestClusterVersion + 1,
  title: 'an invented feature',
  tables: ['volumeMoves'],
  labels: ['skep.api'],
  needsWorker: true,
}

/** Copies this build of skepd, and gives it a higher cluster version and the invented feature. */
export function buildOfVersion(clusterVersion: number): string {
  const definition = /(?<=\blatestClusterVersion=\s*)\d+/
  return patchedBuild(definition, (text) =>
    text
      .replace(definition, String(clusterVersion))
      .replace(/\bvar features\d*=\s*\[/, `$&${JSON.stringify(invented)},`),
  )
}

/**
 * Copies this build of skepd, and applies `patch` to the files that match `pattern`. The copy lasts until the test
 * process ends.
 * @returns the path of its program.
 */
export function patchedBuild(pattern: RegExp, patch: (text: string) => string): string {
  // Put the copy beside the original, so that it finds the same packages.
  const directory = mkdtempSync(`${dirname(skepdPath)}-`)
  process.once('exit', () => rmSync(directory, { recursive: true }))
  cpSync(dirname(skepdPath), directory, { recursive: true, filter: (path) => !path.endsWith('.map') })
  const files = readdirSync(directory)
    .map((name) => join(directory, name))
    .filter((path) => path.endsWith('.js') && pattern.test(readFileSync(path, 'utf8')))
  assert.notDeepEqual(files, [], `nothing in the bundle matches ${pattern}`)
  for (const path of files) writeFileSync(path, patch(readFileSync(path, 'utf8')))
  return join(directory, 'skepd.js')
}
