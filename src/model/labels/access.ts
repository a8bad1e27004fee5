import { parseIp } from '../ip.js'
import type { LabelParser } from './parsers.js'

/** `host` is empty if the label names only a port. */
export const listenAddress: LabelParser<{ readonly host: string; readonly port: number }> = {
  expected: 'a port with an optional IP address (:2376, 10.0.0.1:2376, [::]:2376)',
  parse(text) {
    const [, ipv6, ipv4 = '', digits] = /^(?:\[(.+)\]|([\d.]*)):(\d{1,5})$/.exec(text) ?? []
    const [host, port] = [ipv6 ?? ipv4, Number(digits)]
    return port > 0 && port < 65_536 && (host === '' || parseIp(host)) ? { host, port } : undefined
  },
}

export const hostNames: LabelParser<readonly string[]> = {
  expected: 'host names or IP addresses, comma-separated',
  parse(text) {
    const names = text.split(',').map((name) => name.trim().toLowerCase())
    return names.every((name) => parseIp(name) ?? /^[a-z\d-]+(\.[a-z\d-]+)*$/.test(name)) ? names : undefined
  },
}
