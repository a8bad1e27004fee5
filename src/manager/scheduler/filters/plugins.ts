import type { Node } from '../../../model/objects.js'
import type { RequiredPlugin } from '../requirements.js'
import type { Filter } from './filter.js'

export const plugins: Filter = {
  name: 'plugins',
  dependsOn: 'node',
  concerns: ({ plugins: wanted }) => wanted.length > 0,
  passes: ({ node }, { plugins: wanted }) => wanted.every((plugin) => hasPlugin(node, plugin)),
  key: ({ plugins: wanted }) => wanted,
  summary: (nodes) => `missing plugin on ${nodes}`,
  explain: ({ node }, { plugins: wanted }) =>
    wanted
      .filter((plugin) => !hasPlugin(node, plugin))
      .map(({ type, name }) => `has no ${type.toLowerCase()} driver ${name}`),
}

function hasPlugin(node: Node, { type, name }: RequiredPlugin): boolean {
  const engine = node.description?.Engine
  if (engine === undefined) return true
  const ofType = (engine.Plugins ?? []).filter((plugin) => plugin.Type === type)
  // Old engines do not say which log drivers they have.
  if (type === 'Log' && ofType.length === 0) return true
  return ofType.some((plugin) => plugin.Name === name || plugin.Name === `${name}:latest`)
}
