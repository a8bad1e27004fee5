// A command that stops or removes services needs only their names and profiles. It reads an outline of the Compose
// files, so that no value that it does not need can block it.
import type { Layer } from '../../compose/layer.js'
import { asMapping, getMappingAt, isList, isMapping, type Mapping, type Value } from '../../compose/tree.js'
import { mapValues } from '../../env/own.js'

/** `volumes` also keeps the volumes and their mounts. */
export type Outline = 'services' | 'volumes'

export function toOutline(layer: Layer, outline: Outline): Layer {
  const volumes = outline === 'volumes' ? ['volumes'] : []
  const outlineService = (service: Value): Value => {
    if (!isMapping(service)) return service
    const { pre_start: hooks } = service
    return {
      ...pick(service, ['profiles', 'extends', ...volumes]),
      image: 'unknown',
      // Each hook is a service of the swarm.
      ...(isList(hooks) && { pre_start: hooks.map(() => ({ command: ['unknown'] })) }),
    }
  }
  const { tree } = layer
  const services = isMapping(tree['services']) && {
    services: mapValues(getMappingAt(tree, 'services'), outlineService),
  }
  return { ...layer, tree: { ...pick(tree, ['name', 'include', 'services', ...volumes]), ...services } }
}

function pick(mapping: Value, keys: readonly string[]): Mapping {
  return Object.fromEntries(Object.entries(asMapping(mapping)).filter(([key]) => keys.includes(key)))
}
