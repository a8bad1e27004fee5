import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import type { Host } from '../../test/lib/host.js'

/** What the processes of a host use. The host has its own PID namespace, so its `/proc` lists exactly these. */

const ticksPerSecond = 100

/** A process can end while it is read. Its parent then has its CPU time. */
function readOfAll(host: Host, file: string): readonly { name: string; text: string }[] {
  const proc = host.path('/proc')
  return readdirSync(proc)
    .filter((entry) => /^\d+$/.test(entry))
    .flatMap((pid) => {
      try {
        const name = readFileSync(`${proc}/${pid}/comm`, 'utf8').trim()
        return [{ name, text: readFileSync(`${proc}/${pid}/${file}`, 'utf8') }]
      } catch {
        return []
      }
    })
}

const sum = (figures: readonly number[]) => figures.reduce((total, figure) => total + figure, 0)

/** CPU time of all processes of the host, and of their children that have ended. */
export function cpuMs(host: Host): number {
  const fields = readOfAll(host, 'stat').map(({ text }) => text.slice(text.lastIndexOf(')') + 2).split(' '))
  return (sum(fields.flatMap((one) => one.slice(11, 15).map(Number))) * 1000) / ticksPerSecond
}

export interface IdleUse {
  readonly percentOfCore: number
  /** Processes and threads. */
  readonly startedPerMinute: number
}

export async function measureIdle(host: Host, durationMs: number): Promise<IdleUse> {
  const lastPid = async () => Number(await host.exec('cat', '/proc/sys/kernel/ns_last_pid'))
  const [firstPid, startMs] = [await lastPid(), cpuMs(host)]
  await setTimeout(durationMs)
  const percentOfCore = (100 * (cpuMs(host) - startMs)) / durationMs
  // The second `cat` takes a PID, too.
  return { percentOfCore, startedPerMinute: (((await lastPid()) - firstPid - 1) * 60_000) / durationMs }
}

/** Proportional set sizes in MB. Containers and their shims do not count. */
export function memoryMb(host: Host): { readonly engine: number; readonly skep: number } {
  const processes = readOfAll(host, 'smaps_rollup')
    // The first entry is the host's init.
    .slice(1)
    .filter(({ name }) => !/^(sleep|httpd|containerd-shim)/.test(name))
    .map(({ name, text }) => ({
      isEngine: /^(dockerd|containerd)/.test(name),
      mb: Number(/^Pss: +(\d+)/m.exec(text)?.[1] ?? 0) / 1024,
    }))
  const of = (isEngine: boolean) =>
    sum(processes.filter((one) => one.isEngine === isEngine).map(({ mb }) => mb))
  return { engine: of(true), skep: of(false) }
}
