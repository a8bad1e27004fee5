import type { AuditRecord } from './objects.js'

const maxTextLength = 200

export const oldestFirst = (a: AuditRecord, b: AuditRecord): number => a.version - b.version

/** Shortens a text that others have chosen, and makes it safe for an administrator's terminal. */
export function printable(text: string): string {
  return text.slice(0, maxTextLength).replace(/\p{C}/gu, '?')
}
