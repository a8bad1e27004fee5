// `npm run schema` records the schema of a new cluster version.
import { existsSync, writeFileSync } from 'node:fs'
import { describeSchema, recordingPath } from './describe.js'

if (existsSync(recordingPath) && !process.argv.includes('--amend')) {
  console.error(
    `${recordingPath} exists: raise latestClusterVersion. Pass --amend only if nobody runs this version yet.`,
  )
  process.exit(1)
}
writeFileSync(recordingPath, `${describeSchema().join('\n')}\n`)
