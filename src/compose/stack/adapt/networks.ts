import type { NetworkModel } from '../../model.js'
import type { Adaptation, KeyReport } from './report.js'

export const bridgeOptionPrefix = 'com.docker.network.bridge.'

/** Options of a bridge that keep containers apart when they are off, with the cure. */
const isolatingOptions: Readonly<Record<string, string>> = {
  enable_icc: 'put the services into different networks',
  enable_ip_masquerade: 'use `internal: true`',
}

/** Whether Compose would create a bridge. */
export function isBridge({ driver = 'bridge', external }: NetworkModel): boolean {
  return driver === 'bridge' && external !== true
}

/** A bridge reaches no other node, so it becomes an overlay. */
export const adaptNetworks: Adaptation = (model, report) => {
  const networks = Object.entries(model.networks).map(
    ([key, network]) => [key, isBridge(network) ? toOverlay(key, network, report) : network] as const,
  )
  return { ...model, networks: Object.fromEntries(networks) }
}

function toOverlay(
  key: string,
  { driver_opts: options, ...network }: NetworkModel,
  report: KeyReport,
): NetworkModel {
  const kept = Object.entries(options ?? {}).filter(([name, value]) => {
    if (!name.startsWith(bridgeOptionPrefix)) return true
    const option = name.slice(bridgeOptionPrefix.length)
    const path = ['networks', key, 'driver_opts', name]
    const cure = isolatingOptions[option]
    if (cure !== undefined && /^(0|f|false)$/i.test(value))
      report.refuse(path, `a network between nodes lacks this option; remove it, and ${cure}`)
    // `adaptPorts` has used the address.
    if (cure === undefined && option !== 'host_binding_ipv4') report.note(path)
    return false
  })
  return { ...network, driver: 'overlay', ...(kept.length > 0 && { driver_opts: Object.fromEntries(kept) }) }
}
