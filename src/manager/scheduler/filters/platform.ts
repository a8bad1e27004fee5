import { hasPlatform } from '../../../model/platform.js'
import type { Filter } from './filter.js'

/** A deployer or a worker chooses these names, and a whole sentence in their place would read as Skep's own. */
const word = (name: string) => (/^[\w.-]*$/.test(name) ? name : '(invalid)')

export const platform: Filter = {
  name: 'platform',
  dependsOn: 'node',
  concerns: ({ platforms }) => platforms.length > 0,
  passes: ({ node }, { platforms }) => hasPlatform(node, platforms),
  key: ({ platforms }) => platforms,
  summary: (nodes) => `unsupported platform on ${nodes}`,
  explain: ({ node: { description } }, { platforms }) => {
    const { OS = '', Architecture = '' } = description?.Platform ?? {}
    const any = platforms.map(
      (requirements) => `${word(requirements.OS || 'any')}/${word(requirements.Architecture || 'any')}`,
    )
    return [`platform is ${word(OS)}/${word(Architecture)}, wanted ${any.join(' or ')}`]
  },
}
