import { DaemonError } from '../../client/daemon-client.js'
import type { Project } from '../../compose/project.js'
import { objectPaths, pathOfRefusal, describeRefusal } from '../../compose/refusals.js'
import { hideInError } from '../../model/text/hide-values.js'

/** Adds the position in the Compose file to an error in which the daemon refuses an object. Returns others unchanged. */
export function withPosition(error: unknown, { model, positions, variables }: Project): unknown {
  if (!(error instanceof DaemonError)) return error
  const path = pathOfRefusal(error.details, objectPaths(model))
  if (path === undefined) return error
  const remedy = error.details.reason === 'port-in-use' ? '; publish another port' : ''
  const located = positions.error(describeRefusal(error) + remedy, path)
  return error.details.remedies?.length ? located : hideInError(located, variables.storedTexts)
}
