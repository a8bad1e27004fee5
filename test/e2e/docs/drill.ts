import assert from 'node:assert/strict'
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Debian } from '../../lib/hosts/debian.js'
import type { PageCommand } from '../../lib/clients/page-commands.js'
import { importImages, prepareLaterHost, type TutorialLab } from '../../lib/labs/tutorial-lab.js'

/** A second site, which stores the body of a request as a file. */
const uploads = `
  files:
    image: busybox
    command: httpd -f -p 80 -h /www
    stop_signal: SIGKILL
    volumes: ['uploads:/www/uploads', './upload.sh:/www/cgi-bin/upload:ro']
    deploy:
      labels: { skep.http: 'files.test:80', skep.backup: '@daily', skep.backup.mode: live }
volumes:
  uploads:
`
const uploadScript =
  '#!/bin/sh\nhead -c "$CONTENT_LENGTH" >"/www/uploads/$QUERY_STRING" && printf "Content-Type: text/plain\\r\\n\\r\\n"\n'
/** A rebuild installs Skep, restores two services, and backs them up. */
export const timeoutMs = 6 * 60_000

/** The lab has no Docker Hub. The built image must come from the backup. */
export async function giveImages(host: Debian): Promise<void> {
  await prepareLaterHost(host)
  await importImages(host, host.path('run/docker.sock'))
}

/** The tutorial's site with uploads, and the command that rebuilds it. Each `number` is that of a host. */
export class Drill {
  readonly #lab: TutorialLab

  constructor(lab: TutorialLab) {
    this.#lab = lab
  }

  get command(): PageCommand {
    return this.#lab.commands.at(-1) ?? assert.fail()
  }

  /** Starts the swarm and the site on the first host, with more visits than an empty database would soon count. */
  async deploy(): Promise<void> {
    const lab = this.#lab
    await lab.pebble.setRecords({ 'hello.test': ['10.201.0.1'], 'files.test': ['10.201.0.1'] })
    await lab.run(
      'echo nameserver 10.201.0.254 >~/resolv.conf && mount --bind ~/resolv.conf /etc/resolv.conf',
    )
    await lab.run('head -c 300000 /dev/urandom >~/photo')
    await lab.copyExample()
    appendFileSync(this.example('production.yaml'), uploads)
    writeFileSync(this.example('upload.sh'), uploadScript, { mode: 0o755 })
    await lab.run(`${lab.commandOf('skep host add')} --yes`)
    await lab.deployProduction()
    await lab.run(
      'for _ in $(seq 50); do echo "insert into visits default values;"; done | skep exec -T hello_db psql -qU postgres',
    )
  }

  example(name: string): string {
    return join(this.#lab.project, name)
  }

  rebuildOn(number: number): string {
    return this.command.text.replace('10.201.0.4', `10.201.0.${number}`)
  }

  curl(number: number, rest: string): Promise<string> {
    const { rootFile } = this.#lab.pebble
    return this.#lab.run(`curl -fsS --cacert ${rootFile} --connect-to ::10.201.0.${number}: ${rest}`)
  }

  /** Returns the count of visits. */
  async visit(number: number): Promise<number> {
    return Number(/visitor (\d+)/.exec(await this.curl(number, 'https://hello.test'))?.[1])
  }

  async upload(number: number, name: string): Promise<void> {
    await this.curl(number, `--data-binary @$HOME/photo https://files.test/cgi-bin/upload?${name}`)
  }

  async assertHas(number: number, name: string): Promise<void> {
    await this.curl(number, `https://files.test/uploads/${name} | cmp - ~/photo`)
  }
}
