/**
 * Gives containers their network interfaces: through a network plugin on Docker, and through network namespaces that
 * are prepared in advance on Podman.
 */

export {
  addressOption,
  composeOption,
  viaHostOption,
  dnsServersOption,
  linksOption,
  macOption,
  hostReachableOption,
  publishedOption,
  routedOption,
  secondaryOption,
  taskOption,
  unlistedOption,
} from './driver.js'
export type { DesiredHostPort } from './host-ports.js'
export { NamedNamespaces, namespacePath } from './named-namespaces.js'
export { driverOptions, parsePurpose } from './network-records.js'
export { driverName, NetworkPlugin, pluginSocketPath } from './plugin.js'
export { setAddress } from './veth.js'
