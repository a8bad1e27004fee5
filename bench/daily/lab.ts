import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { machine, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { TestCluster } from '../../test/lib/cluster/cluster.js'
import { cgroupParent } from '../../test/lib/engines/dockerd.js'
import { gatherInCgroup } from '../../test/lib/hosts/cgroups.js'
import type { Host } from '../../test/lib/hosts/host.js'
import { Hosts } from '../../test/lib/hosts/hosts.js'
import type { Machine } from '../../test/lib/hosts/machine.js'
import { unpackDebian } from '../../test/lib/images/debian-packages.js'
import { condaProgram, unpackDebs } from '../../test/lib/images/packages.js'
import { siteImage } from '../../test/lib/labs/site-bed.js'
import { findProgram } from '../../test/lib/needs.js'
import { cachedFile } from '../../test/lib/runner/cache.js'
import { packageBin } from '../lib/package.js'
import { projectFiles, type Contender } from './project.js'

export const roundTripMs = 40

/** Runs a line in the project's directory. @throws with the output unless it exits with 0. */
export type Shell = (line: string) => Promise<void>

/** A contender's host. Its cgroup holds the daemons, the containers and the shell `local`. */
export interface Side {
  readonly contender: Contender
  readonly host: Host
  readonly cgroup: string
  /** The project's directory, in which both shells start. */
  readonly directory: string
  readonly local: Shell
  /** A shell on a distant machine, which reaches the host over SSH. */
  readonly laptop: Shell
}

export interface Lab {
  readonly sides: readonly Side[]
  readonly outside: Machine
}

/** Gives each contender a new host, on which the project's image is built, and removes them after `work`. */
export async function inLab(
  contenders: readonly Contender[],
  work: (lab: Lab) => Promise<void>,
): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'skep-daily-'))
  const hosts = await Hosts.create(contenders.map(() => ({ engine: 'docker' })))
  let cluster: TestCluster | undefined
  try {
    const PATH = `${packageBin}:${process.env['PATH']}`
    await hosts.startEngines()
    const first = hosts.host(1)
    const wrap: Host['wrap'] = (_node, _program, ...args) => first.wrap(join(packageBin, 'skepd'), ...args)
    cluster = await TestCluster.start([{ address: first.address, engineUrl: first.engineUrl, wrap }])
    await cluster.form()
    const skepd = cluster.node(1).skepd.host
    await prepareLaptop(hosts, dir)
    const sides = contenders.map(async (contender, index): Promise<Side> => {
      const host = hosts.host(index + 1)
      const socket = contender === 'skep' ? skepd : `unix://${host.socketPath}`
      const directory = join(dir, contender)
      const DOCKER_CONFIG = writeProject(directory)
      await host.docker.ok(`load -i ${siteImage()}`)
      await startSshd(host, dir, socket)
      const local = openShell(host, directory, { PATH, HOME: dir, DOCKER_CONFIG, DOCKER_HOST: socket })
      await local('docker build .')
      const DOCKER_HOST = `ssh://root@127.0.0.1:${2201 + index}`
      const laptop = openShell(hosts.outside, directory, { PATH, HOME: dir, DOCKER_CONFIG, DOCKER_HOST })
      const cgroup = cgroupParent(host.dir)
      await gatherInCgroup(host, cgroup)
      return { contender, host, cgroup, directory, local, laptop }
    })
    await work({ sides: await Promise.all(sides), outside: hosts.outside })
  } finally {
    await cluster?.stop()
    await hosts.stop()
    rmSync(dir, { recursive: true })
  }
}

/** @returns a DOCKER_CONFIG with the plugins that Docker's packages install. */
function writeProject(directory: string): string {
  const plugins = join(`${directory}-config`, 'cli-plugins')
  for (const path of [directory, plugins]) mkdirSync(path, { recursive: true })
  for (const [name, content] of Object.entries(projectFiles)) writeFileSync(join(directory, name), content)
  const buildx = unpackDebian('buildx', { suite: 'sid', packages: ['iptables'], alone: ['docker-buildx'] })
  symlinkSync(join(buildx, 'usr/libexec/docker/cli-plugins/docker-buildx'), join(plugins, 'docker-buildx'))
  symlinkSync(condaProgram('docker-compose', '2.40'), join(plugins, 'docker-compose'))
  return dirname(plugins)
}

/** The shell stays open, so that no figure includes the way into the machine and its cgroup. */
function openShell(where: Pick<Machine, 'wrap'>, directory: string, env: NodeJS.ProcessEnv): Shell {
  const shell = spawn(...where.wrap('env', '-C', directory, 'sh'), {
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const codes = createInterface(shell.stdout)[Symbol.asyncIterator]()
  const output = `${directory}.log`
  return async (line) => {
    shell.stdin.write(`{ ${line}; } </dev/null >${output} 2>&1; echo $?\n`)
    const { value: code } = await codes.next()
    if (code !== '0') throw new Error(`${line} exited with ${code}:\n${readFileSync(output, 'utf8')}`)
  }
}

/** All contenders share their logins, as Docker's manual advises. Otherwise Compose logs in for each connection. */
async function prepareLaptop({ outside, all }: Hosts, dir: string): Promise<void> {
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(dir, 'key')])
  const settings = [
    `IdentityFile ${dir}/key`,
    'NoHostAuthenticationForLocalhost yes',
    'ControlMaster auto',
    'ControlPath /run/ssh-%C',
    'ControlPersist yes',
  ]
  writeFileSync(join(dir, 'ssh_config'), settings.join('\n'))
  await outside.exec('mount', '--bind', join(dir, 'ssh_config'), '/etc/ssh/ssh_config')
  const program = fileURLToPath(new URL('delay-program.js', import.meta.url))
  outside.spawn('delay', process.execPath, [program, `${roundTripMs}`, ...all.map(({ address }) => address)])
}

async function startSshd(host: Host, dir: string, socket: string): Promise<void> {
  const root = cachedFile('sshd', [], (scratch) => unpackDebs(['openssh-server'], scratch))
  writeFileSync(host.path('/run/passwd'), 'root:*:0:0::/run:/bin/sh\nsshd:*:99:99::/run/sshd:/bin/false\n')
  await host.exec('sh', '-ec', 'mkdir /run/sshd; mount --bind /run/passwd /etc/passwd')
  const settings = [
    `HostKey ${dir}/key`,
    `AuthorizedKeysFile ${dir}/key.pub`,
    'StrictModes no',
    `SetEnv DOCKER_HOST=${socket} PATH=${dirname(findProgram('docker') ?? '')}:/usr/bin`,
  ]
  const flags = ['-D', '-e', '-f', '/dev/null', ...settings.flatMap((setting) => ['-o', setting])]
  const LD_LIBRARY_PATH = join(root, `usr/lib/${machine()}-linux-gnu`)
  host.spawn('sshd', join(root, 'usr/sbin/sshd'), flags, { LD_LIBRARY_PATH })
}
