import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { latestClusterVersion } from '../../src/model/cluster-version.js'
import { skepdPath } from './programs.js'

/**
 * Copies this build of skepd, and changes the highest cluster version that it supports. The copy lasts until the test
 * process ends.
 * @returns the path of its program.
 */
export function buildOfVersion(clusterVersion: number): string {
  // Put the copy beside the original, so that it finds the same packages.
  const folder = mkdtempSync(`${dirname(skepdPath)}-`)
  process.once('exit', () => rmSync(folder, { recursive: true }))
  cpSync(dirname(skepdPath), folder, { recursive: true, filter: (path) => !path.endsWith('.map') })
  const definition = new RegExp(`(?<=\\blatestClusterVersion=\\s*)${latestClusterVersion}\\b`)
  const files = readdirSync(folder)
    .map((name) => join(folder, name))
    .filter((path) => path.endsWith('.js') && definition.test(readFileSync(path, 'utf8')))
  assert.notDeepEqual(files, [], 'the bundle defines no latestClusterVersion')
  for (const path of files)
    writeFileSync(path, readFileSync(path, 'utf8').replace(definition, String(clusterVersion)))
  return join(folder, 'skepd.js')
}
