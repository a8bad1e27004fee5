import type { DaemonClient } from '../../../client/daemon-client.js'
import { isProxy, proxyName } from '../../../model/sites.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import type { ServiceResponse } from '../../../routes/schema/types.js'
import { call } from '../../../routes/call.js'
import { defaultTimeout, followService } from '../../../cli/deploy/apply.js'

/** Whether this is the service of `skep http on`. */
export const isOwnProxy = ({ Spec }: ServiceResponse) => Spec.Name === proxyName && isProxy(Spec.Labels)

/** Creates or updates the proxy, and waits until it runs. @returns the exit code, as that of `skep deploy`. */
export async function deployProxy(
  api: DaemonClient,
  spec: ServiceSpec,
  existing: ServiceResponse | undefined,
  format: 'text' | 'json',
): Promise<number> {
  if (existing === undefined) await call(api, 'POST /services/create', { json: spec })
  else {
    const query = { version: existing.Version.Index }
    await call(api, 'POST /services/{id}/update', { id: existing.ID, query, json: spec })
  }
  return followService(api, proxyName, { timeout: defaultTimeout, format })
}
