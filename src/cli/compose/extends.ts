// Resolves `extends` by merging each service over its base service.
import type { Layer } from '../../compose/layer.js'
import { describeTooDeep } from '../../compose/size.js'
import { getMappingAt, getValueAt, without } from '../../compose/tree.js'
import { getOrInsert } from '../../env/maps.js'
import { limits } from '../../model/limits.js'
import { withLocation } from '../../compose/positions.js'
import { joinLayers, mergePair, splitLayer, type MergeContext } from './layers.js'

/** A service after `extends`, as a layer of its own, and the number of its bases. */
interface Extended {
  readonly layer: Layer
  readonly depth: number
}

/** The services of one file. Each is extended only once, however many others extend it. */
interface ServiceFile {
  readonly file: string
  readonly written: ReadonlyMap<string | undefined, Layer>
  /** A service maps to undefined while its bases are being resolved. */
  readonly extended: Map<string, Extended | undefined>
}

const serviceOf = ({ tree }: Layer, name: string) => getMappingAt(getMappingAt(tree, 'services'), name)

function toServiceFile(file: string, layer: Layer): ServiceFile {
  return { file, written: splitLayer(layer).get('services') ?? new Map(), extended: new Map() }
}

/** @param load loads another file that `extends` names. */
export function extendServices(
  layer: Layer,
  file: string,
  load: (file: string) => Layer,
  context: MergeContext,
): Layer {
  const names = Object.keys(getMappingAt(layer.tree, 'services'))
  if (names.every((name) => serviceOf(layer, name)['extends'] === undefined)) return layer
  const others = new Map<string, ServiceFile>()

  /** @param heirs the number of services that wait for this one. */
  const extend = (source: ServiceFile, name: string, heirs: number): Extended | undefined => {
    const own = source.written.get(name)
    if (own === undefined || getValueAt(own.tree, ['services', name]) === undefined) return undefined
    const { service: baseName, file: baseFile = source.file } = getMappingAt(serviceOf(own, name), 'extends')
    if (typeof baseName !== 'string' || typeof baseFile !== 'string') return { layer: own, depth: 0 }

    const path = ['services', name]
    const refusal = (text: string) => own.positions.error(text, [...path, 'extends'])
    const known = source.extended.get(name)
    if (known !== undefined) return known
    if (source.extended.has(name)) throw refusal('services extend each other in a cycle')
    if (heirs >= limits.projectDepth.max) throw refusal(describeTooDeep('services'))
    source.extended.set(name, undefined)

    const loadOther = () =>
      toServiceFile(
        baseFile,
        withLocation([...path, 'extends'], own.positions, () => load(baseFile)),
      )
    const base = extend(
      baseFile === source.file ? source : getOrInsert(others, baseFile, loadOther),
      baseName,
      heirs + 1,
    )
    if (base === undefined) throw refusal(`${baseFile} has no service ${baseName}`)
    if (base.depth >= limits.projectDepth.max) throw refusal(describeTooDeep('services'))

    // Rename the base to `name`, so that the two merge.
    const below = {
      tree: { services: { [name]: serviceOf(base.layer, baseName) } },
      positions: base.layer.positions.moved(['services', baseName], path),
      resets: [],
    }
    const above = { ...own, tree: without(own.tree, [...path, 'extends']) }
    const extended = { layer: mergePair(below, above, context), depth: base.depth + 1 }
    source.extended.set(name, extended)
    return extended
  }

  const main = toServiceFile(file, layer)
  const entries = [...splitLayer(layer)].flatMap(([section, ofSection]) =>
    [...ofSection].map(([name, entry]) =>
      section === 'services' && name !== undefined ? (extend(main, name, 0)?.layer ?? entry) : entry,
    ),
  )
  return { ...joinLayers(entries), resets: layer.resets }
}
