import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { writeHeapSnapshot } from 'node:v8'
import { isMainThread } from 'node:worker_threads'

/** Node.js preloads this file into each thread of a node's programs. It responds to the requests of `probes.ts`. */

const probes = new URL(import.meta.url).searchParams.get('directory') ?? ''
// Skep starts its other programs with this path and an empty environment.
process.execPath = join(probes, 'node')
const name = `${isMainThread ? basename(process.argv[1] ?? '', '.js') : 'thread'}-${randomUUID().slice(0, 8)}`
const plantedLeak: string[] = []

function snapshot(directory: string): void {
  writeHeapSnapshot(join(directory, `${name}.heapsnapshot`))
  test.write('written\n')
  // A manager that continued before the others would start an election, and so hide the leaks of the leader.
  const idle = new Int32Array(new SharedArrayBuffer(4))
  while (!existsSync(join(directory, 'complete'))) Atomics.wait(idle, 0, 0, 20)
}

const test = connect(join(probes, 'probe.sock'))
await once(test, 'connect')
test.unref()
createInterface(test)
  .on('error', () => test.destroy())
  .on('line', (line) => {
    const [request, argument] = JSON.parse(line) as ['snapshot' | 'leak', string]
    if (request === 'snapshot') snapshot(argument)
    else plantedLeak.push(argument)
  })
