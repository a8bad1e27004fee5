import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import type { Environment } from '../../compose/keys/types.js'
import { orIfOlder } from '../../deploy/older-swarm.js'
import type { StackCopyTerms } from '../../model/objects.js'
import { call, type Api } from '../../routes/call.js'

/** Returns a stack's stored variables, with the line breaks in their values. */
export async function fetchVariables(api: DaemonClient, id: string) {
  const exact: Api = { json: (...request) => api.exactJson(...request) }
  // A deployer does not see a copy before its first deployment.
  const request = tolerating([404], call(exact, 'GET /skep/v1/stacks/{id}/variables', { id }))
  const response = await orIfOlder(api, request)
  return response?.variables ?? []
}

/** Returns the variables that a copy will have after it is made or refreshed. Its own come last. */
async function fetchCopyVariables(api: DaemonClient, stack: string, { original, isEmpty }: StackCopyTerms) {
  const inherited = isEmpty ? [] : await fetchVariables(api, original)
  const own = (await fetchVariables(api, stack)).filter(({ stackName }) => stackName === stack)
  return [...inherited, ...own]
}

/** Returns the stored values that a deployment of the stack reads. */
export async function fetchValues(
  api: DaemonClient,
  stack: string,
  asCopy?: StackCopyTerms,
): Promise<Environment> {
  const variables = await (asCopy ? fetchCopyVariables(api, stack, asCopy) : fetchVariables(api, stack))
  return Object.fromEntries(
    variables.flatMap(({ name, value }) => (value === undefined ? [] : [[name, value]])),
  )
}
