// `npm run schema` records the schema of the latest cluster version, and updates the tables of docs/settings.md.
import { writeFileSync } from 'node:fs'
import { describeSchema, recordingPath } from './describe.js'
import { settingsPage, settingsPath } from './settings-page.js'

writeFileSync(recordingPath, `${describeSchema().join('\n')}\n`)
writeFileSync(settingsPath, settingsPage())
