import type { Deployment, Service } from '../../../model/objects.js'
import type { View } from '../../../store/schema.js'
import { withNames } from '../../policy/deployments.js'
import { sameRelease } from '../dirty.js'

/** Whether the service still has the release that the deployment named. Scaling and `--force` keep it. */
export function hasNamedRelease(view: View, { services }: Deployment, { spec }: Service): boolean {
  const named = services.find(({ Name }) => Name === spec.Name)
  return named !== undefined && sameRelease(named, withNames(view, spec))
}
