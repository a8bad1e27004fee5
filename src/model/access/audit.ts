import type { AuditRecord } from '../objects.js'
import { printable } from '../text/printable.js'

const maxTextLength = 200

export const oldestFirst = (a: AuditRecord, b: AuditRecord): number => a.version - b.version

/** Truncates untrusted text for the audit log, and replaces its unprintable characters. */
export function auditText(text: string): string {
  return printable(text.slice(0, maxTextLength), '?')
}
