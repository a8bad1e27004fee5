import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { basename } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { Host } from '../../test/lib/host.js'

/** Measures the CPU time and memory of a host's processes. The host has its own PID namespace, so `/proc` lists no others. */

const ticksPerSecond = 100

/** The programs of each group of processes. */
const groups = { skep: /^node$/, daemons: /^(node|dockerd|containerd)$/, all: /./ }
type Group = keyof typeof groups

/** Adds up a figure of a file in `/proc/PID`. */
function sumOf(host: Host, group: Group, file: string, figureOf: (text: string) => number): number {
  const proc = host.path('/proc')
  let sum = 0
  for (const pid of readdirSync(proc).filter((entry) => /^\d+$/.test(entry))) {
    try {
      if (groups[group].test(basename(readlinkSync(`${proc}/${pid}/exe`))))
        sum += figureOf(readFileSync(`${proc}/${pid}/${file}`, 'utf8'))
    } catch {
      // The process has ended. Its parent gets its CPU time.
    }
  }
  return sum
}

/** CPU time of the processes, and of their children that have ended. */
export function cpuMs(host: Host, group: Group = 'all'): number {
  const ticks = sumOf(host, group, 'stat', (text) => {
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
    return fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0)
  })
  return (ticks * 1000) / ticksPerSecond
}

/** @returns the result of `work`, and Skep's share in percent of the CPU time that the host used meanwhile. */
export async function withSkepShare<T>(host: Host, work: () => Promise<T>): Promise<readonly [T, number]> {
  const [skepMs, allMs] = [cpuMs(host, 'skep'), cpuMs(host)]
  const result = await work()
  return [result, (100 * (cpuMs(host, 'skep') - skepMs)) / (cpuMs(host) - allMs)]
}

export interface IdleUse {
  readonly percentOfCore: number
  /** The part of `percentOfCore` that Skep's processes use. */
  readonly skepPercentOfCore: number
  /** Processes and threads. */
  readonly startedPerMinute: number
}

export async function measureIdle(host: Host, durationMs: number): Promise<IdleUse> {
  const lastPid = async () => Number(await host.exec('cat', '/proc/sys/kernel/ns_last_pid'))
  const [firstPid, allMs, skepMs] = [await lastPid(), cpuMs(host), cpuMs(host, 'skep')]
  await setTimeout(durationMs)
  return {
    percentOfCore: (100 * (cpuMs(host) - allMs)) / durationMs,
    skepPercentOfCore: (100 * (cpuMs(host, 'skep') - skepMs)) / durationMs,
    // The second `cat` takes a PID, too.
    startedPerMinute: (((await lastPid()) - firstPid - 1) * 60_000) / durationMs,
  }
}

/** Proportional set size in MB. `Pss_Anon` leaves out the pages of programs, which the kernel can drop. */
export function memoryMb(host: Host, group: Group, field: 'Pss' | 'Pss_Anon' = 'Pss'): number {
  const pattern = new RegExp(`^${field}: +(\\d+)`, 'm')
  return sumOf(host, group, 'smaps_rollup', (text) => Number(pattern.exec(text)?.[1] ?? 0)) / 1024
}
