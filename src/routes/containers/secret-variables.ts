import { secretVariablesLabel } from '../../worker/executor/container-config.js'
import type { RouteContext } from '../context.js'
import type { ContainerRewriter, InspectedContainer } from './rewriter.js'

export function createSecretVariableRewriter({ backend: { swarm } }: RouteContext): ContainerRewriter {
  return {
    // `attachments` is defined only while this node is in a swarm. Otherwise it has no tasks with secrets.
    isActive: () => swarm.attachments !== undefined,
    inspect: hideSecretValues,
    list: (containers) => containers,
  }
}

/**
 * Hides the values of environment variables that were filled from a secret (`{{secret "key"}}`), because people paste
 * the output of `docker inspect`.
 */
export function hideSecretValues(container: InspectedContainer): InspectedContainer {
  const { Labels, Env } = container.Config ?? {}
  const label = Labels?.[secretVariablesLabel]
  if (label === undefined || !Env) return container
  // The label joins the names with `=`, which no variable's name can contain.
  const names = new Set(label.split('='))
  const shown = Env.map((entry) => {
    const [name = ''] = entry.split('=', 1)
    return names.has(name) ? `${name}=(hidden)` : entry
  })
  return { ...container, Config: { ...container.Config, Env: shown } }
}
