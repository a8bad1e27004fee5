// Helps a deployment step that refuses a service to point to the right line of the Compose file.
import type { ComposeError } from '../compose/positions.js'
import { toServiceNames } from '../compose/stack/adapt/swarm-names.js'
import type { ServiceSpec } from '../model/spec/index.js'
import type { Project } from '../compose/project.js'

/** Returns the key under which the Compose file has the service with this name in the swarm, or its hook. */
export function keyOfService(name = '', model: Project['model']): string | undefined {
  return Object.keys(model.services).find((key) =>
    toServiceNames(model.name, key, model.services[key]).includes(name),
  )
}

/** Returns an error with the position of a service's `image`. */
export function imageError(text: string, { Name }: ServiceSpec, { model, positions }: Project): ComposeError {
  const path = ['services', keyOfService(Name, model) ?? '', 'image']
  return positions.error(text, path)
}
