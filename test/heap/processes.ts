import { readdirSync, readFileSync } from 'node:fs'

const msPerTick = 10

export interface ProcessFacts {
  readonly pid: number
  /** Processor time, with that of its children that have ended. */
  readonly cpuMs: number
}

/** A process and all its descendants. */
export function processTree(root: number): readonly ProcessFacts[] {
  const all = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => {
      const stat = unlessGone(() => readFileSync(`/proc/${name}/stat`, 'utf8'))
      if (stat === undefined) return []
      // proc(5): the fields from `state` on.
      const fields = stat
        .slice(stat.lastIndexOf(')') + 2)
        .split(' ')
        .map(Number)
      const ticks = fields.slice(11, 15).reduce((sum, field) => sum + field, 0)
      return [{ pid: Number(name), parent: fields[1], cpuMs: ticks * msPerTick }]
    })
  const tree = all.filter(({ pid }) => pid === root)
  for (const { pid } of tree) tree.push(...all.filter(({ parent }) => parent === pid))
  return tree
}

/** Reads files that may vanish meanwhile. */
export function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}
