import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from '../../test/lib/hosts/host.js'
import type { Container } from './lab.js'

const resolver = '127.0.0.11'
const seconds = 2

const inNetworkOf = ({ pid }: Container) => ['--target', String(pid), '--net']

/**
 * Resolves a container's own service name from inside its network namespace.
 * @throws {Error} if the name does not resolve.
 */
export async function resolveOwnService(host: Host, container: Container): Promise<void> {
  const lookup = ['busybox', 'nslookup', '-type=a', '-timeout=1', `${container.service}.`, resolver]
  const output = await host.exec('nsenter', ...inNetworkOf(container), ...lookup)
  if (!/^Address: 10\./m.test(output)) throw new Error(`${container.service} does not resolve: ${output}`)
}

/**
 * Measures a container's resolver with `dnsperf`: the latency with one query at a time, and the rate with 20.
 * @throws {Error} if a response is not NOERROR.
 */
export async function measureDns(
  host: Host,
  container: Container,
  names: readonly string[],
): Promise<{ readonly latencyMicroseconds: number; readonly queriesPerSecond: number }> {
  const file = join(host.dir, 'queries')
  writeFileSync(file, names.map((name) => `${name} A\n`).join(''))
  const dnsperf = async (outstanding: number, figure: RegExp) => {
    const flags = `-s ${resolver} -d ${file} -l ${seconds} -q ${outstanding}`.split(' ')
    const output = await host.exec('nsenter', ...inNetworkOf(container), 'dnsperf', ...flags)
    if (!/Response codes: +NOERROR \d+ \(100/.test(output)) throw new Error(`a query failed: ${output}`)
    return Number(figure.exec(output)?.[1])
  }
  // Warm up the DNS server, because V8 optimizes only code that has run often.
  await dnsperf(20, /$/)
  return {
    latencyMicroseconds: 1e6 * (await dnsperf(1, /Average Latency \(s\): +([\d.]+)/)),
    queriesPerSecond: await dnsperf(20, /Queries per second: +([\d.]+)/),
  }
}
