import { readdirSync, readFileSync } from 'node:fs'

const msPerTick = 10

export interface ProcessFacts {
  readonly pid: number
  /** CPU time of the process, including its children that have exited. */
  readonly cpuMs: number
}

/** A process and all its descendants. */
export function processTree(root: number): readonly ProcessFacts[] {
  const all = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => {
      const stat = unlessGone(() => readFileSync(`/proc/${name}/stat`, 'utf8'))
      if (stat === undefined) return []
      // The fields of `/proc/PID/stat` from `state` on. See proc(5).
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

/** Runs `read`, and returns undefined if its file has disappeared. */
export function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}
