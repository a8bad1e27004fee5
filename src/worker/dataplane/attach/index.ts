export {
  addressOption,
  dnsServersOption,
  linksOption,
  macOption,
  publishedOption,
  secondaryOption,
  taskOption,
  unlistedOption,
} from './driver.js'
export type { DesiredHostPort } from './host-ports.js'
export { NamedNamespaces, namespacePath } from './named-namespaces.js'
export { driverOptions, parsePurpose } from './network-records.js'
export { driverName, NetworkPlugin, pluginSocketPath } from './plugin.js'
export { setAddress } from './veth.js'
