import type { Dependency } from '../../model/stacks/dependencies.js'
import type { Service } from '../../model/objects.js'
import { isJob } from '../../model/services/service-mode.js'
import type { View } from '../../store/schema.js'

/** Whether the service is meant to end: it is a job, or another service waits for it to complete. */
export function mustComplete(view: Pick<View, 'services'>, service: Service): boolean {
  return isJob(service.spec) || isAwaited(view, service, 'completed')
}

/** Whether another service lists this one in `depends_on` with the given condition. */
export function isAwaited(
  view: Pick<View, 'services'>,
  { spec }: Service,
  condition: Dependency['condition'],
): boolean {
  return view.services.countBy('dependency', `${spec.Name} ${condition}`) > 0
}
