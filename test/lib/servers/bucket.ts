import { mkdirSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defaultResticImage } from '../../../src/model/backups/backups.js'
import { systemImages } from '../../../src/model/images/system-images.js'
import { cachedFile } from '../runner/cache.js'
import type { DaemonProcess } from '../cluster/daemon-process.js'
import { eventually } from '../eventually.js'
import { request } from '../clients/http-client.js'
import { unpackDebian } from '../images/debian-packages.js'
import { ImageRoot } from '../images/image.js'
import type { Machine } from '../hosts/machine.js'
import { findProgram } from '../needs.js'
import { condaProgram } from '../images/packages.js'
import { removeDirectory } from '../hosts/remove-directory.js'
import { shippedImage, usesShippedImages } from '../images/shipped-images.js'

/** Returns the restic of Debian sid, because conda-forge's is older than the one that Skep ships. */
export const resticPath = (): string =>
  join(unpackDebian('restic', { suite: 'sid', packages: ['iptables'], alone: ['restic'] }), 'usr/bin/restic')
export const rclonePath = (): string => condaProgram('rclone', '1.73')

/** Returns the path of a stand-in for restic's image: Debian's restic with BusyBox, and this machine's ssh. Needs `apt`. */
export function resticArchive(): string {
  if (usesShippedImages) return shippedImage(systemImages.restic)
  const ssh = findProgram('ssh')
  return cachedFile('restic.tar', [systemImages.restic.tag, String(ssh)], (scratch) => {
    const root = new ImageRoot()
    root.add(resticPath(), '/bin/restic')
    if (ssh !== undefined) root.add(ssh, '/bin/ssh')
    return root.save(defaultResticImage, { Entrypoint: ['restic'] }, scratch)
  })
}

/** Gives an engine the image of `resticArchive`. */
export async function importRestic(socketPath: string): Promise<void> {
  const headers = { 'Content-Type': 'application/x-tar' }
  const reply = await request({ socketPath }, 'POST', '/v1.41/images/load', {
    body: readFileSync(resticArchive()),
    headers,
  })
  if (!reply.text.includes('Loaded image')) throw new Error(`import of restic failed: ${reply.text}`)
}

/** `rclone serve s3` on the machine outside of `Hosts`, with the credentials of docs/backups.md. Needs `conda`. */
export class Bucket {
  readonly url = 's3:http://10.201.0.254:9000/backups'
  readonly credentials = /```ini\n(.*?)```/s.exec(readFileSync('docs/backups.md', 'utf8'))?.[1] ?? ''
  /** Has the server's files. They outlive all hosts. */
  readonly directory = mkdtempSync(join(tmpdir(), 'skep-bucket-'))
  #server: DaemonProcess | undefined

  async start(outside: Machine): Promise<void> {
    mkdirSync(join(this.directory, 'backups'), { recursive: true })
    const key = this.credentials.trim().replaceAll(/^\w+=/gm, '').replace('\n', ',')
    const server = outside.spawn('rclone', rclonePath(), [
      'serve',
      's3',
      '--addr',
      ':9000',
      '--auth-key',
      key,
      this.directory,
    ])
    this.#server = server
    await eventually('the S3 server', () => !server.running || outside.run('ss -ltn').includes(':9000 '))
    server.assertRunning()
  }

  async kill(): Promise<void> {
    this.#server?.signal('SIGKILL')
    await this.#server?.exit()
  }

  async remove(): Promise<void> {
    await this.kill()
    removeDirectory(this.directory)
  }
}
