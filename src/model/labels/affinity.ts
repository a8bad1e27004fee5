import { commaList, type LabelParser } from './parsers.js'

/** Selects services by their exact name or by a label. */
export type ServiceSelector =
  | { readonly name: string }
  | { readonly label: string; readonly value: string | undefined }

/** Services that a task must, or must not, share a node with. */
export interface AffinityTerm {
  readonly selector: ServiceSelector
  /** If true, matching nodes are only preferred. If false, all other nodes are excluded. */
  readonly preferred: boolean
  /** The term as the user wrote it, without the word `prefer`. */
  readonly text: string
}

export const affinityTerms: LabelParser<readonly AffinityTerm[]> = {
  expected: 'comma-separated service names or labels of services (web, tier=cache, prefer batch)',
  parse: commaList(readTerm),
}

const namePattern = /^[a-zA-Z0-9](?:[\w-]*[a-zA-Z0-9])?$/
const labelPattern = /^[^\s=,]+$/

/** Parses a term such as `web`, `tier=cache` or `prefer tier=*`. Returns undefined if it is invalid. */
function readTerm(term: string): AffinityTerm | undefined {
  const [, prefer, text = ''] = /^(prefer\s+)?(\S+)$/.exec(term) ?? []
  const selector = readSelector(text)
  return selector && { selector, preferred: prefer !== undefined, text }
}

function readSelector(text: string): ServiceSelector | undefined {
  const at = text.indexOf('=')
  if (at < 0) return namePattern.test(text) ? { name: text } : undefined
  const label = text.slice(0, at)
  const value = text.slice(at + 1)
  if (!labelPattern.test(label) || value === '') return undefined
  return { label, value: value === '*' ? undefined : value }
}
