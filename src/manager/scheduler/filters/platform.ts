import { hasPlatform } from '../../../model/platform.js'
import type { Filter } from './filter.js'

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
      (requirements) => `${requirements.OS || 'any'}/${requirements.Architecture || 'any'}`,
    )
    return [`platform is ${OS}/${Architecture}, wanted ${any.join(' or ')}`]
  },
}
