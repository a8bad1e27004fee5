import type { Network } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { View } from '../../store/schema.js'

/** Whether the service joins the routing mesh. */
export function needsIngress(spec: ServiceSpec): boolean {
  return (spec.EndpointSpec?.Ports ?? []).some(({ PublishMode: mode }) => mode === 'ingress')
}

/** The network of the routing mesh, if it has not been removed. */
export function findIngressNetwork(view: View): Network | undefined {
  return view.networks.list().find(({ spec }) => spec.Ingress === true)
}
