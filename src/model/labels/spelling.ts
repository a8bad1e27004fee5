import { labelTable } from './table.js'

const invisible = /[\s\p{C}\p{Default_Ignorable_Code_Point}]/gu
const listWords = (name: string) => name.match(/[a-z0-9]+/g)?.join(' ') ?? ''
const namesByWords = new Map(Object.keys(labelTable).map((name) => [listWords(name), name]))

/**
 * Returns the `skep.` name that a user has meant, whatever its case and its invisible characters. A known name may also
 * have other punctuation, as in `skep_http_allow`. Undefined for the label of another program.
 */
export function findMeantName(name: string): string | undefined {
  const plain = name.normalize('NFKC').replace(invisible, '').toLowerCase()
  if (!plain.includes('skep')) return undefined
  return namesByWords.get(listWords(plain)) ?? (plain.startsWith('skep.') ? plain : undefined)
}

/** Quotes a name, and escapes the characters that the user would not see. */
export function quoteName(name: string): string {
  return `"${name.replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)}"`
}
