import { readFileSync, writeFileSync } from 'node:fs'
import { needs } from '../../../lib/needs.js'
import type { Results } from './bed.js'
import type { ProfileName } from './profiles.js'

export const skip = needs('cli', 'engine', 'wireguard', 'apt')

/** Docker's results. Each profile lists only those that differ from `plain`. */
const path = 'test/e2e/network/firewalls/docker.json'
const read = () => JSON.parse(readFileSync(path, 'utf8')) as Partial<Record<ProfileName, Results>>

export function recorded(name: ProfileName): Results {
  const all = read()
  return { ...all.plain, ...all[name] }
}

export function record(name: ProfileName, results: Results): void {
  const all = read()
  const own = Object.entries(results).filter(([probe, is]) => name === 'plain' || all.plain?.[probe] !== is)
  writeFileSync(path, `${JSON.stringify({ ...all, [name]: Object.fromEntries(own) }, undefined, 2)}\n`)
}
