import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { BackupList, BackupState } from '../../../src/routes/schema/backups.js'
import { Bucket, importRestic, resticPath, type BucketServer } from '../servers/bucket.js'
import { TestCluster } from '../cluster/cluster.js'
import { skepdPath } from '../cluster/programs.js'
import { eventually } from '../eventually.js'
import { describeTree, fillTree } from '../hosts/file-tree.js'
import type { HostOptions } from '../hosts/host.js'
import { Hosts } from '../hosts/hosts.js'
import { Laptop, laptopFlags } from '../hosts/laptop.js'
import { assertShows, commandsOf } from '../clients/page-commands.js'
import { removeDirectory } from '../hosts/remove-directory.js'

/** Like `fillTree`, without two things that a restore changes: hard links of symbolic links, and stored zeros. */
export async function fillData(root: string, randomMb: number): Promise<void> {
  await fillTree(root, randomMb)
  execFileSync('sh', ['-ec', 'rm dangling-too; fallocate --dig-holes zeros'], { cwd: root })
}

/** Skep's marker belongs to one directory, and is not part of a backup. */
export const describeData = (root: string): Promise<string> => describeTree(root, 'trusted.*')

/** A shell command that accepts the lost writes of all failovers, as `skep status` advises. */
export const acknowledgeFailovers = `eval "$(skep status | sed -n '/^! .* has failed over/,/--acknowledge/p' | grep -e --acknowledge)"`

/** Hosts with restic's image, a bucket, and a laptop with the bucket's credentials. The last two outlive the hosts. */
export class BackupLab {
  readonly bucket: Bucket
  /** The laptop's working directory. */
  readonly directory: string
  /** The directory with the build of `skep`, and of the daemons that `boot` starts. */
  programs = dirname(skepdPath)
  #parts: { hosts: Hosts; cluster?: TestCluster } | undefined

  /** @param parent gets the laptop's directory. Skep refuses a database below the default. */
  constructor(server?: BucketServer, parent = tmpdir()) {
    this.directory = mkdtempSync(join(parent, 'skep-laptop-'))
    this.bucket = new Bucket(server)
  }

  get hosts(): Hosts {
    return this.#parts?.hosts ?? assert.fail('no hosts')
  }

  get cluster(): TestCluster {
    return this.#parts?.cluster ?? assert.fail('no daemons')
  }

  get laptop(): Laptop {
    const laptop = new Laptop(this.hosts.outside, this.directory)
    laptop.program = join(this.programs, 'skep.js')
    return laptop
  }

  /** Starts new hosts with their daemons, which are in no swarm yet. */
  async boot(
    options: readonly HostOptions[],
    dataRoots: readonly (string | undefined)[] = [],
  ): Promise<void> {
    const hosts = await Hosts.create(options)
    this.#parts = { hosts }
    await Promise.all([hosts.startEngines(), this.bucket.start(hosts.outside)])
    for (const { socketPath } of hosts.all) await importRestic(socketPath)
    const program = join(this.programs, 'skepd.js')
    this.#parts.cluster = await TestCluster.start(hosts.all, laptopFlags, { port: 2377, program, dataRoots })
    this.laptop.write('aws.ini', this.bucket.credentials)
  }

  /** Kills all hosts, and deletes their disks. */
  async destroy(): Promise<void> {
    await this.#parts?.cluster?.stop()
    await this.#parts?.hosts.stop()
    this.#parts = undefined
  }

  async stop(): Promise<void> {
    await this.destroy()
    await this.bucket.remove()
    removeDirectory(this.directory)
  }

  /** Runs a shell command on the laptop. @returns all its output. */
  async run(line: string, expectedCode = 0): Promise<string> {
    const { code, stdout, stderr } = await this.laptop.run(
      `restic() { ${resticPath()} --no-cache "$@"; }; ${line}`,
    )
    const logs = () => this.cluster.nodes.map(({ skepd }) => skepd.log().slice(-1500)).join('\n---\n')
    if (code !== expectedCode) assert.fail(`${line} exited with ${code}:\n${stderr}${stdout}\n${logs()}`)
    return stderr + stdout
  }

  /** Runs plain restic on one repository, with the password that docs/reference/backups.md derives. */
  restic(repository: string, line: string): Promise<string> {
    const [{ text }] = commandsOf('docs/reference/backups.md', 'RESTIC_PASSWORD')
    return this.run(
      this.#here(text)
        .replaceAll('stacks/shop', repository)
        .replace(/^restic .*/m, () => `restic ${line}`),
    )
  }

  #here(text: string): string {
    return text
      .replaceAll('s3:https://s3.example.org/backups', this.bucket.url)
      .replace('ADDRESS', '10.201.0.1')
  }

  /** Runs the block of a page that has `part`, and compares its output with the page. */
  async follow(part: string, page = 'docs/backups.md'): Promise<string> {
    const [command] = commandsOf(page, part)
    const output = await this.run(`set -e; ${this.#here(command.text)}`)
    if (command.output !== undefined)
      assertShows(command, output, (text) => this.#here(text).replace(/[KM]iB/g, 'KiB'))
    return output
  }

  async state(name: string, node = 1): Promise<BackupState> {
    const { backups } = (
      await this.cluster.node(node).skepd.request('GET', '/skep/v1/backups')
    ).json() as BackupList
    return backups.find((backup) => backup.name === name) ?? assert.fail(`no backup of ${name}`)
  }

  /** Waits until a task of the service runs. @returns its host and its container. */
  task(service: string) {
    return eventually(`a task of ${service}`, async () => {
      for (const host of this.hosts.all) {
        const filters = JSON.stringify({ label: [`com.docker.swarm.service.name=${service}`] })
        const reply = await host
          .request('GET', `/containers/json?filters=${encodeURIComponent(filters)}`)
          .catch(() => undefined)
        const [container] = (reply?.json() ?? []) as readonly { Id: string }[]
        if (container !== undefined) return { host, id: container.Id }
      }
      return undefined
    })
  }

  /** Runs a shell script in a task of the service. */
  async inTask(service: string, script: string): Promise<string> {
    const { host, id } = await this.task(service)
    return (await host.docker.ok(`exec -i ${id} sh -e`, script)).trim()
  }
}
