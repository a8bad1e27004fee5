import { tolerating } from '../../client/daemon-client.js'
import { getStackName } from '../../model/stacks/stack.js'
import { call, type Api } from '../../routes/call.js'
import type { SwarmState } from '../../routes/schema/types.js'
import type { ListedService } from '../names/index.js'

/** Reads the states of a stack's services, or of a service by its ID. Returns none if it does not exist. */
async function readNamedStates(api: Api, name: string): Promise<SwarmState['services']> {
  // The status 400 means that no stack has the name, but several IDs start with it.
  const status = await tolerating([400, 404], call(api, 'GET /skep/v1/status', { query: { name } }))
  return status?.services ?? []
}

/** Reads the states of these services, with one request for each of their stacks. */
export async function readStates(
  api: Api,
  services: readonly ListedService[],
): Promise<SwarmState['services']> {
  const ids = new Set(services.map(({ id }) => id))
  const names = new Set(services.map((service) => getStackName(service) || service.id))
  const states = await Promise.all([...names].map((name) => readNamedStates(api, name)))
  return states.flat().filter(({ serviceId }) => ids.has(serviceId))
}
