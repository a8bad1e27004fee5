import { isIP } from 'node:net'
import { groupBy } from '../../../env/group-by.js'
import { publishAddrLabel } from '../../../model/networks/network-labels.js'
import type { ComposeModel, PortModel, ServiceModel } from '../../model.js'
import { bridgeOptionPrefix, isBridge } from './networks.js'
import { toServiceName } from './swarm-names.js'
import { mapServices, withLabel, type Adaptation, type KeyReport } from '../report.js'

type Refuse = (text: string) => never

/**
 * Makes a stack's ports behave as they do in Compose: honours host addresses, picks one port from a published range,
 * and drops ports that Compose would not publish.
 */
export const adaptPorts: Adaptation = (model, report, deployed) => {
  const owners = new Map<string, string>()
  const inSwarm = [...deployed.keys()].map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b)
  const taken = new Set(Object.values(model.services).flatMap(({ ports = [] }) => ports.map(portName)))
  return mapServices(model, (service, key) => {
    if (service.ports === undefined || service.ports.length === 0) return service
    const path = ['services', key, 'ports']
    const refuse: Refuse = (text) => report.refuse(path, text)
    const reason = whyUnpublished(service, model)
    if (reason !== undefined) {
      report.note(path, `are not published, as in Compose, because ${reason}`)
      return { ...service, ports: [] }
    }
    const address = defaultAddress(service, model)
    const name = toServiceName(model.name, key)
    // The service keeps its port. If others have all ports, the manager's refusal names one of them.
    const choose = (choices: readonly PortModel[], range: string) =>
      choices.find((port) => deployed.get(portName(port)) === name) ??
      choices.find((port) => !deployed.has(portName(port))) ??
      choices[0] ??
      refuse(`the project uses all ports of ${range} already; widen the range`)
    const ports = service.ports.map((port) => ({
      ...(address !== undefined && { host_ip: address }),
      ...withOneNumber(port, taken, inSwarm, choose),
    }))
    for (const port of ports.filter((port) => port.mode !== 'host' && isNumbered(port))) {
      const owner = owners.get(portName(port)) ?? key
      if (owner !== key)
        refuse(
          `service ${owner} publishes ${portName(port)} too, and a swarm gives a port to one service; choose another port`,
        )
      owners.set(portName(port), key)
    }
    noteAddresses(ports, path, report)
    return withAddresses(service, ports, refuse)
  })
}

function whyUnpublished({ network_mode: mode, networks = {} }: ServiceModel, model: ComposeModel) {
  if (mode !== undefined) return ['host', 'none'].includes(mode) ? `network_mode is ${mode}` : undefined
  // Compose does not publish the ports of a service whose networks are all internal bridges. Internal overlay networks
  // do not count: such a file was written for a swarm, which publishes the ports anyway.
  const isClosed = Object.keys(networks)
    .flatMap((key) => model.networks[key] ?? [])
    .every((network) => network.internal === true && isBridge(network))
  return isClosed ? 'all networks of the service are internal' : undefined
}

function defaultAddress({ networks = {} }: ServiceModel, model: ComposeModel): string | undefined {
  return Object.keys(networks)
    .map((key) => model.networks[key]?.driver_opts?.[`${bridgeOptionPrefix}host_binding_ipv4`])
    .find((address) => address !== undefined)
}

const isNumbered = ({ published = '' }: PortModel): boolean => published !== '' && published !== '0'

/** Identifies a port: `8080/tcp`, or `:80/tcp` (the container port) if the swarm chooses the published port. */
function portName(port: PortModel): string {
  return `${isNumbered(port) ? port.published : `:${port.target}`}/${port.protocol}`
}

/** Narrows a published range such as `8000-8010` to a port that is not in `taken`, and adds it to `taken`. */
function withOneNumber(
  port: PortModel,
  taken: Set<string>,
  inSwarm: readonly number[],
  choose: (choices: readonly PortModel[], range: string) => PortModel,
): PortModel {
  const { published = '' } = port
  const [first = 0, last] = published.split('-').map(Number)
  if (last === undefined) return port
  // A range may be huge, so look only at the ports in use, and at enough others to find a free one.
  const lowest = Array.from({ length: taken.size + inSwarm.length + 1 }, (_, at) => first + at)
  const all = [...lowest, ...inSwarm]
    .filter((number) => number >= first && number <= Math.min(last, 65_535))
    .map((number) => ({ ...port, published: `${number}` }))
  const chosen = choose(
    all.filter((port) => !taken.has(portName(port))),
    published,
  )
  taken.add(portName(chosen))
  return chosen
}

function noteAddresses(ports: readonly PortModel[], path: readonly string[], report: KeyReport): void {
  for (const address of new Set(ports.flatMap(({ host_ip: ip }) => ip ?? []))) {
    if (isIP(address) === 0)
      report.refuse(path, `${address} is not an IP address; write one such as 127.0.0.1`)
    if (!/^(127\.|0\.0\.0\.0$|::1?$)/.test(address))
      report.note(path, `at ${address} are open only on a node that has this address`)
  }
}

/**
 * Merges ports that differ only in host address. The addresses go into a label, because service specs have no such
 * field.
 */
function withAddresses(service: ServiceModel, ports: readonly PortModel[], refuse: Refuse): ServiceModel {
  const hostMode = ports.filter(({ mode }) => mode === 'host')
  if (hostMode.some(({ host_ip: address = '0.0.0.0' }) => address !== '0.0.0.0'))
    refuse(
      'a port with `mode: host` is open at all addresses; remove the mode, and set `skep.ingress: local` under deploy.labels',
    )
  const groups = [
    ...groupBy(
      ports.filter(({ mode }) => mode !== 'host'),
      portName,
    ),
  ]
  const bindings = groups.map(([name, same]) => {
    if (new Set(same.map(({ target }) => target)).size > 1)
      refuse(`${name} leads to several ports of the container; publish each under its own number`)
    const addresses = same.flatMap(({ host_ip: address }) => address ?? [])
    return { name, same, addresses: addresses.length < same.length ? [] : [...new Set(addresses)] }
  })
  const merged = { ...service, ports: [...groups.flatMap(([, same]) => same.slice(0, 1)), ...hostMode] }
  if (bindings.every(({ addresses }) => addresses.length === 0)) return merged

  const own = service.deploy?.labels?.[publishAddrLabel]
  const lists = new Set(bindings.map(({ addresses }) => addresses.join()))
  if (own === undefined && lists.size === 1) return withLabel(merged, publishAddrLabel, [...lists].join())
  // The label can limit a port to certain host addresses. An entry like `:80/tcp=127.0.0.1` covers every published port
  // that maps to container port 80 and has no entry of its own. So to stay open, such a port needs its own entry.
  const limited = new Set(bindings.flatMap(({ name, addresses }) => (addresses.length > 0 ? [name] : [])))
  const entries = bindings.flatMap(({ name, same, addresses }) => {
    const isCovered = same.some(({ target, protocol }) => limited.has(`:${target}/${protocol}`))
    const open = isCovered ? (own?.split(',') ?? ['0.0.0.0', '::']) : []
    return (addresses.length > 0 ? addresses : open).map((address) => `${name}=${address.trim()}`)
  })
  return withLabel(merged, publishAddrLabel, [...(own === undefined ? [] : [own]), ...entries].join())
}
