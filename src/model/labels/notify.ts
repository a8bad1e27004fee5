import type { LabelParser } from './parsers.js'

export const webUrl: LabelParser<URL> = {
  expected: 'an http or https URL',
  parse(text) {
    const url = URL.canParse(text) ? new URL(text) : undefined
    return url?.protocol === 'http:' || url?.protocol === 'https:' ? url : undefined
  },
}
