import { existsSync, readFileSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Env } from '../../../env/env.js'
import { tryOr } from '../../../env/expected-errors.js'
import type { DiskSpace } from '../../../env/io.js'
import { systemFiles } from '../../../env/system-files.js'
import { inSlices } from '../../../env/turns.js'
import type { Counters, MeasuredTask, Meter, Reading } from '../meter.js'
import type { EngineApi } from '../../engine/api.js'

/** `/proc/stat` reports CPU time in ticks of 1/100 s (USER_HZ). */
const ticksPerSecond = 100
/** The name of a container's cgroup, under Docker and Podman, with the drivers `cgroupfs` and `systemd`. */
const containerCgroup = /^(?:docker-|libpod-)?([0-9a-f]{64})(?:\.scope)?$/

/** Locates a counter in a cgroup file: the number on the line that starts with `key`, or else the first number. */
type Field = readonly [file: string, key?: string]

interface Layout {
  readonly cpuTree: string
  readonly cpu: Field
  readonly cpuUnitsPerSecond: number
  readonly memoryTree: string
  readonly memory: Field
  /** The part of `memory` that `docker stats` does not count. Behaviour: docker/cli, calculateMemUsageUnixNoCache. */
  readonly cache: Field
  /** The rest of the file cache. The kernel drops it too before it kills a process. */
  readonly activeCache: Field
  readonly limit: Field
}

const cgroupV1: Layout = {
  cpuTree: 'cpuacct',
  cpu: ['cpuacct.usage'],
  cpuUnitsPerSecond: 1e9,
  memoryTree: 'memory',
  memory: ['memory.usage_in_bytes'],
  cache: ['memory.stat', 'total_inactive_file'],
  activeCache: ['memory.stat', 'total_active_file'],
  limit: ['memory.stat', 'hierarchical_memory_limit'],
}

const cgroupV2: Layout = {
  cpuTree: '',
  cpu: ['cpu.stat', 'usage_usec'],
  cpuUnitsPerSecond: 1e6,
  memoryTree: '',
  memory: ['memory.current'],
  cache: ['memory.stat', 'inactive_file'],
  activeCache: ['memory.stat', 'active_file'],
  limit: ['memory.max'],
}

/**
 * Reads the resource counters of the host and its containers from the kernel's files, which is far cheaper than the
 * engine's `stats` call. It finds cgroups by name, not through `/proc/PID`, because the engine may be in another PID
 * namespace.
 */
export class KernelMeter implements Meter {
  readonly #env: Env
  readonly #api: Pick<EngineApi, 'info'>
  readonly #root: string
  /** The containers' cgroup directories as of the last search, by cgroup hierarchy and container ID. */
  readonly #directories = new Map<string, ReadonlyMap<string, string>>()
  #engineDirectory: string | undefined

  /** @param root the directory that contains `proc` and `sys`. */
  constructor(env: Env, api: Pick<EngineApi, 'info'>, root = '/') {
    this.#env = env
    this.#api = api
    this.#root = root
  }

  async measure(tasks: readonly MeasuredTask[]): Promise<Reading> {
    const { cgroups, layout } = this.#detectHierarchy()
    const cpuDirectories = await this.#find(join(cgroups, layout.cpuTree), tasks)
    const memoryDirectories = await this.#find(join(cgroups, layout.memoryTree), tasks)
    const reading = {
      atMs: this.#env.monotonicMs(),
      node: this.#readNodeCounters(),
      tasks: new Map<string, Counters>(),
    }
    await inSlices(this.#env, tasks, ({ task, containerId }) => {
      const memoryDirectory = memoryDirectories.get(containerId)
      const cpuSeconds = read(cpuDirectories.get(containerId), layout.cpu) / layout.cpuUnitsPerSecond
      const memoryBytes = Math.max(
        0,
        read(memoryDirectory, layout.memory) - read(memoryDirectory, layout.cache),
      )
      if (!Number.isNaN(cpuSeconds + memoryBytes)) reading.tasks.set(task.id, { cpuSeconds, memoryBytes })
    })
    return reading
  }

  async availableMemory(tasks: readonly MeasuredTask[]): Promise<number> {
    const { cgroups, layout } = this.#detectHierarchy()
    const tree = join(cgroups, layout.memoryTree)
    const directories = await this.#find(tree, tasks)
    // The cgroups above the containers may have limits too. The loop adds each one's parent, up to the root of the tree.
    const above = new Set(tasks.map(({ containerId }) => dirname(directories.get(containerId) ?? tree)))
    let bytes = parseCounter(readFileSync(join(this.#root, 'proc/meminfo'), 'utf8'), 'MemAvailable:') * 1024
    for (const directory of above) {
      if (!directory.startsWith(tree)) continue
      above.add(dirname(directory))
      const used =
        read(directory, layout.memory) - read(directory, layout.cache) - read(directory, layout.activeCache)
      const left = read(directory, layout.limit) - used
      if (!Number.isNaN(left)) bytes = Math.min(bytes, left)
    }
    return Math.max(0, bytes)
  }

  async diskSpace(): Promise<DiskSpace> {
    this.#engineDirectory ??= (await this.#api.info()).DockerRootDir
    return systemFiles.space(this.#engineDirectory ?? '')
  }

  /**
   * Returns the cgroup directories by container ID. If a container is missing from the cache, searches next to the
   * known cgroups first, and then the whole hierarchy under `tree`.
   */
  async #find(tree: string, tasks: readonly MeasuredTask[]): Promise<ReadonlyMap<string, string>> {
    const known = this.#directories.get(tree) ?? new Map<string, string>()
    const isComplete = (directories: typeof known) =>
      tasks.every(({ containerId }) => directories.has(containerId))
    if (isComplete(known)) return known
    const found = new Map<string, string>()
    const parents = Array.from(known.values(), (path) => dirname(path))
    for (const directory of new Set([...parents, tree])) {
      if (!isComplete(found)) await search(directory, found)
    }
    this.#directories.set(tree, found)
    return found
  }

  #detectHierarchy(): { readonly cgroups: string; readonly layout: Layout } {
    const cgroups = join(this.#root, 'sys/fs/cgroup')
    return { cgroups, layout: existsSync(join(cgroups, 'cgroup.controllers')) ? cgroupV2 : cgroupV1 }
  }

  #readNodeCounters(): Counters {
    const proc = join(this.#root, 'proc')
    const [, ...ticks] = readFileSync(join(proc, 'stat'), 'utf8').split(/\s+/, 8)
    const [user = 0, nice = 0, system = 0, _idle, _iowait, irq = 0, softirq = 0] = ticks.map(Number)
    const meminfo = readFileSync(join(proc, 'meminfo'), 'utf8')
    return {
      cpuSeconds: (user + nice + system + irq + softirq) / ticksPerSecond,
      memoryBytes: (parseCounter(meminfo, 'MemTotal:') - parseCounter(meminfo, 'MemAvailable:')) * 1024,
    }
  }
}

/** Adds the container cgroups below `directory` to `found`. Skips their child cgroups, which a container can create. */
async function search(directory: string, found: Map<string, string>): Promise<void> {
  // A cgroup can disappear during the search, or be unreadable if skepd is not root.
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => [])
  for (const { name } of entries.filter((entry) => entry.isDirectory())) {
    const id = containerCgroup.exec(name)?.[1]
    if (id === undefined) await search(join(directory, name), found)
    else found.set(id, join(directory, name))
  }
}

/** @returns NaN if the cgroup does not exist, lacks the controller, or has `max` as its limit. */
function read(directory: string | undefined, [file, key]: Field): number {
  if (directory === undefined) return NaN
  // The kernel returns ENODEV if it removes the cgroup after the file was opened.
  return tryOr(NaN, () => parseCounter(readFileSync(`${directory}/${file}`, 'utf8'), key), 'ENOENT', 'ENODEV')
}

function parseCounter(text: string, key = ''): number {
  return Number(new RegExp(`^${key} *(\\d+)`, 'm').exec(text)?.[1])
}
