import type { ComposeModel, ServiceModel } from '../../model.js'
import { mapServices, type Adaptation, type KeyReport } from '../report.js'

/** An alias that service `from` gives to service `to` through `links`, in the networks that both share. */
interface Link {
  readonly from: string
  readonly to: string
  readonly alias: string
  readonly networks: readonly string[]
}

/** Adds a network alias for every name under which Compose would make a service's container reachable. */
export const adaptNames: Adaptation = (model, report) => {
  const links = linksIn(model)
  for (const link of links) checkLink(link, links, model, report)
  const text = JSON.stringify(model.services)
  return mapServices(model, (service, key) => {
    // Compose names a container `<project>-<service>-1`. Add that name as an alias only if the Compose file refers to
    // it. Stacks from `docker stack deploy` lack the alias, so adding it to all of them would restart their tasks.
    const generated = `${model.name}-${key}-1`
    const own = [
      service.container_name ?? (text.includes(generated) ? generated : key),
      ...(service.domainname && service.hostname ? [service.hostname] : []),
    ]
    const networks = Object.entries(service.networks ?? {}).map(([network, settings]) => {
      const linked = links.filter(({ to, networks: shared }) => to === key && shared.includes(network))
      const added = [...own, ...linked.map(({ alias }) => alias)].filter((name) => name !== key)
      return [
        network,
        { ...settings, aliases: [...new Set([...(settings?.aliases ?? []), ...added])] },
      ] as const
    })
    return { ...withHostname(service, key, report), networks: Object.fromEntries(networks) }
  })
}

function linksIn({ services }: ComposeModel): readonly Link[] {
  return Object.entries(services).flatMap(([from, { links = [], networks = {} }]) =>
    links.map((link) => {
      const [to = '', alias = to] = link.split(':')
      const shared = Object.keys(networks).filter((key) => Object.hasOwn(services[to]?.networks ?? {}, key))
      return { from, to, alias, networks: shared }
    }),
  )
}

/**
 * Refuses links that cannot become network aliases. An alias is visible to the whole network, whereas a link is private
 * to one service, so names can clash.
 */
function checkLink(link: Link, links: readonly Link[], { services }: ComposeModel, report: KeyReport): void {
  const { from, to, alias, networks } = link
  const path = ['services', from, 'links']
  if (services[from]?.network_mode === 'bridge')
    report.refuse(
      path,
      `the network \`bridge\` has no names in a swarm; remove network_mode from ${from} and ${to}`,
    )
  if (alias === to) return
  const hasAlias = (
    key: string,
    { container_name: name, networks: joined = {} }: ServiceModel,
    network: string,
  ) => Object.hasOwn(joined, network) && [key, name, ...(joined[network]?.aliases ?? [])].includes(alias)
  const rival = Object.entries(services).find(
    ([key, service]) =>
      key !== to &&
      networks.some(
        (network) =>
          hasAlias(key, service, network) ||
          links.some(
            (other) => other.to === key && other.alias === alias && other.networks.includes(network),
          ),
      ),
  )
  if (rival !== undefined)
    report.refuse(path, `${alias} would name both ${to} and ${rival[0]} in one network; choose another alias`)
}

/** Folds `domainname` and `uts` into the host name, because a service spec has no fields for them. */
function withHostname(service: ServiceModel, key: string, report: KeyReport): ServiceModel {
  const { hostname, domainname: domain = '', uts } = service
  if (uts === 'host') return { ...service, hostname: '{{.Node.Hostname}}' }
  if (domain === '') return { ...service, ...ownAddress(service, key) }
  const full = `${hostname ?? key}.${domain}`
  report.note(['services', key, 'domainname'], `becomes part of the host name: ${full}`)
  return { ...service, hostname: full }
}

/**
 * If a single-replica service refers to itself as `NAME:PORT` in its command or environment, its hostname defaults to
 * NAME. For example, a program may listen on `kafka:9092`. Normally `kafka` resolves to the service's virtual IP, which
 * the program cannot bind, but as the hostname it resolves to the container's own address.
 */
function ownAddress(service: ServiceModel, key: string): Pick<ServiceModel, 'hostname'> {
  const { hostname, container_name: name = key, command, environment, scale, deploy = {} } = service
  const isSingle = (scale ?? deploy.replicas ?? 1) === 1 && deploy.mode !== 'global'
  const settings = [...(command ?? []), ...Object.values(environment ?? {})].join(' ')
  const hosts = settings.match(/(?<![\w.-])[\w.-]+(?=:\d)/g)
  const own = [key, name].find((one) => hosts?.includes(one))
  return hostname === undefined && isSingle && own !== undefined ? { hostname: own } : {}
}
