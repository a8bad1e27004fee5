import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { KernelMeter } from '../../../../src/worker/executor/dockerd/kernel-meter.js'
import { aTask } from '../../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const [first, second] = ['a'.repeat(64), 'b'.repeat(64)]

/** Creates the files of a host. Each of its containers has used 2.5 s of CPU time, and 700 bytes without cache. */
function aHost(t: TestContext, version: 1 | 2) {
  const root = mkdtempSync(join(tmpdir(), 'skep-meter-'))
  t.after(() => rmSync(root, { recursive: true }))
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  write('proc/stat', 'cpu  100 20 30 9000 800 4 6 70 0 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n')
  write('proc/meminfo', 'MemTotal:        8000 kB\nMemFree:  100 kB\nMemAvailable:    5000 kB\n')
  if (version === 2) write('sys/fs/cgroup/cgroup.controllers', 'cpu memory\n')
  const filesOf = (path: string) =>
    version === 1
      ? {
          [`cpuacct/${path}/cpuacct.usage`]: '2500000000\n',
          [`memory/${path}/memory.usage_in_bytes`]: '1000\n',
          [`memory/${path}/memory.stat`]: 'inactive_file 1\ntotal_inactive_file 300\n',
        }
      : {
          [`${path}/cpu.stat`]: 'usage_usec 2500000\nuser_usec 1\n',
          [`${path}/memory.current`]: '1000\n',
          [`${path}/memory.stat`]: 'active_file 1\ninactive_file 300\n',
        }
  const meter = new KernelMeter(
    new SimulatedEnv(),
    { info: () => Promise.resolve({ DockerRootDir: root }) },
    root,
  )
  return {
    root,
    meter,
    write,
    add(path: string) {
      for (const [file, text] of Object.entries(filesOf(path))) write(`sys/fs/cgroup/${file}`, text)
    },
    async measure(...ids: string[]) {
      const { tasks } = await meter.measure(ids.map((id) => ({ task: aTask({ id }), containerId: id })))
      return Object.fromEntries(tasks)
    },
  }
}

const counters = { cpuSeconds: 2.5, memoryBytes: 700 }

for (const version of [1, 2] as const) {
  test(`finds the containers of each engine and driver with cgroup v${version}`, async (t) => {
    for (const path of [
      `docker/${first}`,
      `system.slice/docker-${first}.scope`,
      `own/parent/${first}`,
      `libpod_parent/libpod-${first}`,
      `machine.slice/libpod-${first}.scope`,
      `user.slice/user-1000.slice/user@1000.service/user.slice/libpod-${first}.scope`,
    ]) {
      const host = aHost(t, version)
      host.add(path)
      assert.deepEqual(await host.measure(first), { [first]: counters }, path)
    }
  })
}

test("neither Podman's monitor nor a cgroup inside a container counts as a container", async (t) => {
  const host = aHost(t, 2)
  host.add(`machine.slice/libpod-conmon-${first}.scope`)
  host.add(`docker/${second}/docker/${first}`)
  assert.deepEqual(await host.measure(first), {})
})

test('finds a container that starts later, and leaves out one that has ended', async (t) => {
  const host = aHost(t, 2)
  host.add(`docker/${first}`)
  assert.deepEqual(await host.measure(first, second), { [first]: counters })
  host.add(`elsewhere/${second}`)
  assert.deepEqual(await host.measure(first, second), { [first]: counters, [second]: counters })
  rmSync(join(host.root, 'sys/fs/cgroup/docker', first), { recursive: true })
  assert.deepEqual(await host.measure(first, second), { [second]: counters })
})

test('the use of the node excludes idle, waiting and stolen time, and available memory', async (t) => {
  const { node } = await aHost(t, 1).meter.measure([])
  assert.deepEqual(node, { cpuSeconds: 1.6, memoryBytes: 3000 * 1024 })
})

for (const version of [1, 2] as const) {
  test(`the tightest cgroup v${version} above the containers bounds the available memory`, async (t) => {
    const host = aHost(t, version)
    const available = () => host.meter.availableMemory([{ task: aTask({ id: first }), containerId: first }])
    const limit = (path: string, bytes: number) => {
      const stat = `hierarchical_memory_limit ${bytes}\ntotal_inactive_file 300\ntotal_active_file 1\n`
      if (version === 1) host.write(`sys/fs/cgroup/memory/${path}/memory.stat`, stat)
      else host.write(`sys/fs/cgroup/${path}/memory.max`, `${bytes}\n`)
    }
    for (const path of ['', 'a', 'a/b', `a/b/${first}`]) host.add(path)
    host.write('sys/fs/cgroup/a/b/memory.max', 'max\n')
    limit(`a/b/${first}`, 1000)
    assert.equal(await available(), 5000 * 1024)
    limit('a', 3000)
    assert.equal(await available(), 2301)
    limit('', 2000)
    assert.equal(await available(), 1301)
  })
}
