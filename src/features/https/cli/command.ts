// `skep http`: starts and removes the swarm's Traefik proxy, and lists the sites that it serves.

import { Command, InvalidArgumentError } from 'commander'
import { nanosPerMs, second } from '../../../model/text/duration.js'
import { subnets as subnetList } from '../../../model/labels/http.js'
import { followedImage, systemImages } from '../../../model/images/system-images.js'
import { proxyName } from '../../../model/services/sites.js'
import type { ServiceResponse } from '../../../routes/schema/types.js'
import { call } from '../../../routes/call.js'
import {
  formatOption,
  hostOption,
  parseMemorySize,
  nonEmpty,
  printAs,
  wholeNumber,
} from '../../../cli/flags.js'
import { setOutcome } from '../../../cli/outcome.js'
import { relabelSwarm } from '../../../cli/label/command.js'
import { readProgress } from '../../../cli/deploy/outcome.js'
import { pinImage } from '../../../cli/deploy/pin-image.js'
import { deployProxy, isOwnProxy } from './own-proxy.js'
import { proxyPorts, proxySpec } from './proxy-service.js'
import { formatSiteLines, listSites } from '../../../cli/status/site-table.js'
import { connect } from '../../../cli/target.js'
import { durationMs } from '../../../model/labels/parsers.js'

const defaultImage = followedImage(systemImages.traefik)

export const httpCommand = new Command('http')
  .description(
    `Runs a proxy for the services with a label such as skep.http=shop.example.org:8080, and gets their certificates.
'skep http COMMAND --help' explains each command and its options.`,
  )
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or JSON'))
  .helpCommand(false)

httpCommand
  .command('on')
  .summary('Start the proxy on ports 80 and 443 of all nodes')
  .description(
    `Creates the service ${proxyName}, which runs Traefik, and waits until it runs. Run it again to change an option.
Ordering a certificate agrees to the terms of the certificate authority.`,
  )
  .option('--email <ADDRESS>', "A contact for the certificate authority. Let's Encrypt needs none")
  .option('--acme <URL>', "The ACME directory (default: Let's Encrypt)")
  .option('--image <IMAGE>', `Another image of Traefik 3 (default: ${defaultImage})`, nonEmpty)
  .option(
    '--replicas <COUNT>',
    'The number of proxies (default: one for each node, from 2 to 5)',
    wholeNumber(1),
  )
  .option(
    '--trust <SUBNETS>',
    'Believe X-Forwarded-For from these load balancers, separated by commas',
    subnets,
  )
  .option(
    '--proxy-protocol <SUBNETS>',
    'Accept the PROXY protocol from these load balancers, separated by commas',
    subnets,
  )
  .option(
    '--read-timeout <DURATION>',
    'The time for a client to send a request or an upload (default: 1m)',
    timeout,
  )
  .option('--memory <SIZE>', 'The memory limit of each proxy (default: 512m)', parseMemorySize)
  .option('--force', 'Keep the proxy even if another program has its ports on some nodes', false)
  .action(async ({ email, acme, force, ...options }) => {
    const { format } = httpCommand.opts()
    const api = connect()
    const services = await call(api, 'GET /services')
    checkPortsAreFree(services)
    const settings = Object.entries({ email, acme }).filter(([, value]) => value !== undefined)
    await relabelSwarm(
      api,
      settings.map(([name, value]) => `skep.http.${name}=${value}`),
      [],
    )
    const existing = services.find(isOwnProxy)
    const tag = options.image ?? (existing ? undefined : defaultImage)
    const nodes = (await call(api, 'GET /nodes')).filter(({ Spec }) => Spec.Availability === 'active')
    const spec = proxySpec(
      { ...options, image: tag && (await pinImage(api, tag)) },
      existing?.Spec,
      nodes.length,
    )
    process.exitCode = await deployProxy(api, spec, existing, format)
    const { problems } = await call(api, 'GET /skep/v1/status')
    if (
      existing === undefined &&
      !force &&
      problems.some((problem) => problem.kind === 'port-taken' && problem.services.includes(proxyName))
    ) {
      await call(api, 'DELETE /services/{id}', { id: proxyName })
      throw new Error('the proxy was removed again, because its ports are taken. Free them, or add --force')
    }
    if (process.exitCode !== 0) return readProgress(api, [proxyName])
    setOutcome({ service: proxyName }, { isOneLine: true })
    console.log('The proxy runs. Give a service a label such as skep.http=shop.example.org:8080')
  })

httpCommand
  .command('off')
  .summary('Remove the proxy')
  .description(`Removes the service ${proxyName}. The labels and the certificates stay.`)
  .action(async () => {
    const api = connect()
    const existing = (await call(api, 'GET /services')).find(isOwnProxy)
    if (existing !== undefined) await call(api, 'DELETE /services/{id}', { id: existing.ID })
    const removed = existing !== undefined
    setOutcome({ removed }, { isOneLine: true })
    console.log(removed ? 'The proxy is removed.' : `The swarm has no service ${proxyName}.`)
  })

httpCommand
  .command('ls')
  .alias('list')
  .summary('List the sites with their certificates')
  .description('Lists each route with its service, its tasks and the state of its certificate.')
  .action(async () => {
    const { format } = httpCommand.opts()
    const sites = listSites((await call(connect(), 'GET /skep/v1/status')).services)
    printAs(format, sites, formatSiteLines(sites).join('\n'))
  })

/** @throws {Error} if another service publishes a port of the proxy. */
function checkPortsAreFree(services: readonly ServiceResponse[]): void {
  for (const { Spec } of services.filter((service) => !isOwnProxy(service))) {
    const taken = Spec.EndpointSpec?.Ports?.find(
      ({ PublishedPort = 0, Protocol = 'tcp' }) => Protocol === 'tcp' && proxyPorts.includes(PublishedPort),
    )
    if (taken !== undefined)
      throw new Error(
        `the service ${Spec.Name} publishes port ${taken.PublishedPort}, which the proxy needs. Remove that port. If the service is your own Traefik, it can get the routes instead: see docs/reference/proxy.md`,
      )
  }
}

function subnets(text: string): string {
  const items = text === '' ? [] : text.split(',').map(subnetList.parse)
  if (items.includes(undefined)) throw new InvalidArgumentError(`It must be ${subnetList.expected}.`)
  return items.flat().join()
}

function timeout(text: string): number {
  const nanos = (durationMs(text) ?? 0) * nanosPerMs
  if (nanos < second) throw new InvalidArgumentError('It must be a duration such as 90s, 10m or 1h.')
  return nanos
}
