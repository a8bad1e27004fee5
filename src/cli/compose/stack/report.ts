import type { ComposeModel, ServiceModel } from '../model.js'
import type { Path } from '../tree.js'

/** Tells the user about the value at a path of the model. */
export interface KeyReport {
  /** The swarm does something else than Compose, and the project still works. Without a text: it ignores the key. */
  readonly note: (path: Path, text?: string) => void
  /** @throws {ComposeError} always. The text names the reason and the cure. */
  readonly refuse: (path: Path, text: string) => never
}

/** Rewrites a project so that a swarm does with it what Compose would do. */
export type Adaptation = (model: ComposeModel, report: KeyReport) => ComposeModel

export function mapServices(
  model: ComposeModel,
  change: (service: ServiceModel, key: string) => ServiceModel,
): ComposeModel {
  const services = Object.entries(model.services).map(
    ([key, service]) => [key, change(service, key)] as const,
  )
  return { ...model, services: Object.fromEntries(services) }
}

/** Sets a label of the swarm's service. */
export function withLabel(service: ServiceModel, name: string, value: string): ServiceModel {
  return { ...service, deploy: { ...service.deploy, labels: { ...service.deploy?.labels, [name]: value } } }
}
