// `npm run schema` records the schema of the latest cluster version.
import { writeFileSync } from 'node:fs'
import { describeSchema, recordingPath } from './describe.js'

writeFileSync(recordingPath, `${describeSchema().join('\n')}\n`)
