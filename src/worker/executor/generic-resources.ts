import type { GenericResource } from '../../model/spec/index.js'

/**
 * Parses `--node-generic-resource` values: `GPU=uuid1` (a named resource) or `SSD=3` (a count).
 * Behaviour: moby/swarmkit api/genericresource/parse.go.
 * @throws {Error} if a value has neither form.
 */
export function parseGenericResources(texts: readonly string[]): readonly GenericResource[] {
  return texts
    .flatMap((text) => text.split(','))
    .map((text) => {
      const match = /^\s*([^=\s]+)=([^=\s]+)\s*$/.exec(text)
      const [, Kind = '', value = ''] = match ?? []
      if (match === null) throw new Error(`could not parse GenericResource: ${text}: want KIND=VALUE`)
      return /^-?\d+$/.test(value)
        ? { DiscreteResourceSpec: { Kind, Value: Number(value) } }
        : { NamedResourceSpec: { Kind, Value: value } }
    })
}
