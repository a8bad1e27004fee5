import { formatPort } from '../../../model/networks/host-ports.js'
import { CommandError, type CommandRunner } from '../../dataplane/apply/command-runner.js'
import type { MappedPort } from '../../dataplane/interface.js'
import { containsPort, parsePortMatch } from '../../dataplane/plan/user-rules.js'
import { isOnLoopback } from '../../dataplane/ports/listening-sockets.js'

/**
 * Matches the rules that `findMissedRules` ignores, because they are not meant to close a container port to the
 * outside: rules for traffic from containers, for one container's address, or for a published port.
 */
const otherTraffic =
  /(?<!!) (-i (docker|br-)|-o (?!docker_gwbridge)|-s 172\.(1[6-9]|2\d|3[01])\.|-d \S+\/32|--ctorigdstport)/

/**
 * Finds firewall rules in the chain DOCKER-USER that fail to close a published port, for `skep doctor`. Take a service
 * that publishes 8080:80. Under Compose, a rule that drops port 80 blocks it, because the chain sees the container's
 * port. With the routing mesh, the chain sees port 8080, so the port stays open unless another rule names it.
 */
export async function findMissedRules(runner: CommandRunner, ports: readonly MappedPort[]) {
  const mapped = ports
    .filter(({ isHostMode, port, targetPort }) => !isHostMode && port !== targetPort)
    .filter(({ at }) => at.length === 0 || !at.every((address) => isOnLoopback({ address })))
  if (mapped.length === 0) return []
  const listing = await runner.run('iptables', ['-w', '2', '-S', 'DOCKER-USER']).catch((error: unknown) => {
    // Exit code 1 means that the chain does not exist.
    if (error instanceof CommandError && (error.isMissing || error.exitCode === 1)) return ''
    throw error
  })
  const rules = listing.split('\n').map(parseRule)
  return mapped.flatMap(({ protocol, port, targetPort }) => {
    const own = rules.filter((rule) => (rule.protocol ?? protocol) === protocol)
    const missed = own.find(({ closes, ranges }) => closes && ranges.includes(String(targetPort)))
    const isNamed = own.some(({ ranges }) => ranges.some((range) => containsPort(range, port)))
    return missed && !isNamed ? { rule: missed.text, port: formatPort({ protocol, port }) } : []
  })
}

/** Parses a line of `iptables -S`. */
const parseRule = (line: string) => ({
  text: line.replace('-A DOCKER-USER ', ''),
  ...parsePortMatch(line),
  closes: / -j (DROP|REJECT)( |$)/.test(line) && !otherTraffic.test(line),
})
