import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Web } from '../../../src/env/web.js'
import { newImportedRoot, newServerPem } from '../fakes/certificates.js'
import type { DaemonProcess } from '../cluster/daemon-process.js'
import { eventually } from '../eventually.js'
import type { Hosts } from '../hosts/hosts.js'
import { goProgram } from '../images/packages.js'
import { removeDirectory } from '../hosts/remove-directory.js'

const address = '10.201.0.254'

/**
 * Let's Encrypt's small ACME server, and a DNS server for the domain `test`. Both run on the machine outside the hosts,
 * and end with it. Needs `go` and `dnsmasq`.
 */
export class Pebble {
  readonly directory = `https://${address}:14000/dir`
  readonly #directory = mkdtempSync(join(tmpdir(), 'skep-pebble-'))
  /** The root of the certificates that Pebble issues. */
  readonly rootFile = join(this.#directory, 'issuer.pem')
  /** The root of Pebble's own certificate. */
  readonly serverRootFile = join(this.#directory, 'server-root.pem')
  readonly #program = goProgram('pebble', 'github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.3')
  #server: DaemonProcess | undefined
  #dns: DaemonProcess | undefined

  constructor(lifetimeSeconds: number) {
    const root = newImportedRoot()
    const certificate = this.#write('server.pem', newServerPem(root, [address]))
    writeFileSync(this.serverRootFile, root.certPem)
    const pebble = {
      listenAddress: `${address}:14000`,
      managementListenAddress: `${address}:15000`,
      certificate,
      privateKey: certificate,
      httpPort: 80,
      retryAfter: { authz: 1, order: 1 },
      keyAlgorithm: 'ecdsa',
      profiles: { default: { validityPeriod: lifetimeSeconds } },
    }
    this.#write('pebble.json', JSON.stringify({ pebble }))
    this.#write('hosts', '')
  }

  /** Starts both servers, and makes the hosts use the DNS server. @param moreDnsFlags those of dnsmasq. */
  async start(
    { all, outside }: Pick<Hosts, 'all' | 'outside'>,
    moreDnsFlags: readonly string[] = [],
  ): Promise<void> {
    const dnsFlags = ['--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--local=/#/']
    this.#dns = outside.spawn('dnsmasq', 'dnsmasq', [
      ...dnsFlags,
      ...moreDnsFlags,
      `--addn-hosts=${join(this.#directory, 'hosts')}`,
    ])
    const flags = ['-config', join(this.#directory, 'pebble.json'), '-dnsserver', '127.0.0.1:53']
    // Without reuse, each order needs a challenge.
    const server = outside.spawn('pebble', this.#program, flags, {
      PEBBLE_VA_NOSLEEP: '1',
      PEBBLE_AUTHZREUSE: '0',
    })
    this.#server = server
    for (const host of all) writeFileSync(host.path('/run/resolv.conf'), `nameserver ${address}\n`)
    const rootUrl = `https://${address}:15000/roots/0`
    const root = await eventually('Pebble to respond', async () =>
      server.running ? outside.exec('curl', '-sSf', '--cacert', this.serverRootFile, rootUrl) : 'exited',
    )
    server.assertRunning()
    writeFileSync(this.rootFile, root)
    await eventually('the DNS server', () => this.#reads() > 0)
  }

  /** Returns the means to call Pebble from the machine outside the hosts. */
  webOn({ outside }: Pick<Hosts, 'outside'>): Web {
    return {
      resolveAddresses: () => Promise.resolve([]),
      connect: () => Promise.reject(new Error('connection refused')),
      request: async ({ method, url, headers, body }) => {
        const flags = [
          ...(method === 'HEAD' ? ['-I'] : ['-i']),
          ...Object.entries(headers).flatMap(([name, value]) => ['-H', `${name}: ${value}`]),
          ...(body === undefined ? [] : ['--data-raw', body]),
        ]
        const reply = await outside.exec('curl', '-sS', '--cacert', this.serverRootFile, ...flags, url)
        const [head = '', text = ''] = reply.split('\r\n\r\n')
        const fields = Array.from(
          head.matchAll(/^([\w-]+): (.*)/gm),
          ([, name = '', value]) => [name.toLowerCase(), value] as const,
        )
        return { status: Number(head.split(' ')[1]), headers: Object.fromEntries(fields), body: text }
      },
    }
  }

  /** Returns `Valid` or `Revoked`. */
  async statusOf({ outside }: Pick<Hosts, 'outside'>, serialNumber: string): Promise<string> {
    const url = `https://${address}:15000/cert-status-by-serial/${serialNumber}`
    const reply = await outside.exec('curl', '-sSf', '--cacert', this.serverRootFile, url)
    return (JSON.parse(reply) as { Status: string }).Status
  }

  /** Makes Pebble's renewal information ask for the immediate renewal of a certificate. */
  async askForRenewal({ outside }: Pick<Hosts, 'outside'>, certificatePem: string): Promise<void> {
    const suggestedWindow = { start: '2020-01-01T00:00:00Z', end: '2020-01-02T00:00:00Z' }
    const body = JSON.stringify({
      Certificate: certificatePem,
      ARIResponse: JSON.stringify({ suggestedWindow }),
    })
    const url = `https://${address}:15000/set-renewal-info/`
    await outside.exec('curl', '-sSf', '--cacert', this.serverRootFile, '--data-raw', body, url)
  }

  /** Replaces all DNS records. @param records the addresses of each name. */
  async setRecords(records: Readonly<Record<string, readonly string[]>>): Promise<void> {
    const lines = Object.entries(records).flatMap(([name, addresses]) =>
      addresses.map((one) => `${one} ${name}\n`),
    )
    const before = this.#reads()
    this.#write('hosts', lines.join(''))
    this.#dns?.signal('SIGHUP')
    await eventually('the DNS server to read its records', () => this.#reads() > before)
  }

  get counts(): { readonly orders: number; readonly validations: number; readonly certificates: number } {
    const count = (text: string) => this.log().split(text).length - 1
    return {
      orders: count('Added order'),
      validations: count('Pulled a task'),
      certificates: count('Issued certificate'),
    }
  }

  log(): string {
    return this.#server?.log() ?? ''
  }

  remove(): void {
    removeDirectory(this.#directory)
  }

  #reads(): number {
    return this.#dns?.log().match(/read .*hosts/g)?.length ?? 0
  }

  #write(name: string, text: string): string {
    writeFileSync(join(this.#directory, name), text)
    return join(this.#directory, name)
  }
}
