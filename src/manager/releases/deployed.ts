// The releases that a stack's deployments have given its services (`Deployment.services`).
import type { Deployment, Service } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import { normalizeSpec } from '../policy/deployments.js'
import { isSameRelease } from '../policy/same-spec.js'

/** Whether the service still has the spec that the deployment gave it, apart from scaling and `--force`. */
export function hasNamedRelease(view: View, { services }: Deployment, { spec }: Service): boolean {
  const named = services.find(({ Name }) => Name === spec.Name)
  return named !== undefined && isSameRelease(named, normalizeSpec(view, spec))
}
