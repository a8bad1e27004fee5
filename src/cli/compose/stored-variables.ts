import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import { expandStoredVariables } from '../../compose/stored-variables.js'
import type { StoredVariable } from '../../model/stacks/variables.js'
import type { StackCopyTerms } from '../../model/objects.js'
import { call, type Api } from '../../routes/call.js'

/** Returns a stack's stored variables, with the line breaks in their values. */
export async function fetchVariables(api: DaemonClient, id: string) {
  const exact: Api = { json: (...request) => api.exactJson(...request) }
  // A deployer does not see a copy before its first deployment.
  const response = await tolerating([404], call(exact, 'GET /skep/v1/stacks/{id}/variables', { id }))
  return response?.variables ?? []
}

/** Returns the variables that a copy will have after it is made or refreshed. Its own come last. */
async function fetchCopyVariables(api: DaemonClient, stack: string, { original, isEmpty }: StackCopyTerms) {
  const inherited = isEmpty ? [] : await fetchVariables(api, original)
  const own = (await fetchVariables(api, stack)).filter(({ stackName }) => stackName === stack)
  return [...inherited, ...own]
}

/** Returns the stored variables that a deployment of the stack reads. A viewer gets none. */
export async function fetchStored(
  api: DaemonClient,
  stack: string,
  asCopy?: StackCopyTerms,
): Promise<readonly StoredVariable[]> {
  const variables = await (asCopy ? fetchCopyVariables(api, stack, asCopy) : fetchVariables(api, stack))
  const byName = new Map<string, StoredVariable>()
  for (const { name, value, template } of variables) {
    if (value !== undefined) byName.set(name, { name, value, template })
  }
  // A copy's own variable may be part of one that it inherits.
  const expansions = expandStoredVariables([...byName.values()])
  return [...byName.values()].map((variable) => ({
    ...variable,
    value: expansions.get(variable.name)?.value ?? '',
  }))
}
