// Records the responses of both Docker versions again. Run `node dist/test/conformance/record.js`, then review the
// diff.
import { dockerVersions } from '../lib/engines/docker-versions.js'
import { recordDockerd, writeRecording } from './recording.js'

for (const version of dockerVersions) {
  const recording = await recordDockerd(version)
  const failed = recording.exchanges.filter(({ failure }) => failure !== undefined)
  for (const { name: step, failure } of failed) console.error(`${step}: ${failure}`)
  if (failed.length > 0) process.exitCode = 1
  else writeRecording(version, recording)
  console.log(`dockerd ${version}: ${recording.exchanges.length} calls, ${failed.length} failed`)
}
