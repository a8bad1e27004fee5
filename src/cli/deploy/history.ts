// Fetches the earlier deployments of a stack, each with its specs and the Compose files that it came from.
import { tolerating } from '../../client/daemon-client.js'
import { call, type Api } from '../../routes/call.js'
import type { SpecsHistory } from '../../routes/schema/types.js'

/** A stack's deployments, newest first. */
export type Deployments = SpecsHistory['deployments']

export type KnownDeployments = Pick<SpecsHistory, 'deployments' | 'removed'>

/** Like `fetchDeployments`, but also finds the files of a stack that was removed. */
export async function fetchHistory(api: Api, id: string): Promise<KnownDeployments> {
  const request = call(api, 'GET /skep/v1/stacks/{id}/specs', { id, query: { includeRemoved: true } })
  return (await tolerating([404], request)) ?? { deployments: [] }
}

export async function fetchDeployments(api: Api, id: string): Promise<Deployments> {
  const history = await tolerating([404], call(api, 'GET /skep/v1/stacks/{id}/specs', { id }))
  return history?.deployments ?? []
}
