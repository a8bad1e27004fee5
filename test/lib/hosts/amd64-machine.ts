import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { currentDockerUsr } from '../engines/current-docker.js'
import { cachedFile } from '../runner/cache.js'
import { online } from '../runner/sandbox.js'
import { engineProcesses } from './debian.js'
import { EmulatedMachine, makeDisk } from './emulated-machine.js'

const packages = `linux-image-amd64 busybox-static systemd dbus apparmor procps iproute2 iptables nftables conntrack
docker.io docker-cli wireguard-tools tcpdump`

/** The unit of the tests' shell. The OOM killer must leave it alone. */
const shellUnit = `
[Service]
ExecStart=/bin/sh
StandardInput=tty
TTYPath=/dev/ttyS0
OOMScoreAdjust=-1000
`

const finishInstallation = `
echo manager >root/etc/hostname
echo '127.0.0.1 localhost manager' >root/etc/hosts
: >root/etc/resolv.conf
ln -s ../shell.service root/etc/systemd/system/multi-user.target.wants/
ln -s /dev/null root/etc/systemd/system/serial-getty@.service
${makeDisk('/lib/systemd/systemd')}`

/** `dmesg` keeps the kernel's messages out of the output of commands. */
const setUp = `
dmesg --console-off
systemctl is-system-running --wait
mount -t 9p -o ro,trans=virtio,msize=512000,cache=loose shared /mnt`

/** Returns the directory with the machine's files. The first call installs Debian. */
function buildMachine(): string {
  const docker = currentDockerUsr()
  return cachedFile('amd64-machine', [packages, shellUnit, finishInstallation, docker], (scratch) => {
    const directory = join(scratch, 'machine')
    const root = join(directory, 'root')
    mkdirSync(directory)
    const flags = ['--variant=apt', `--include=${packages.replace('\n', ' ')}`]
    // `makeDisk` writes a smaller initrd than Debian's.
    const env = { ...process.env, INITRD: 'No' }
    execFileSync(...online('mmdebstrap', ...flags, 'trixie', root), { env, stdio: 'pipe' })
    for (const path of engineProcesses) cpSync(join(docker, path), join(root, 'usr', path))
    writeFileSync(join(root, 'etc/systemd/system/shell.service'), shellUnit)
    execFileSync('sh', ['-euc', finishInstallation], { cwd: directory, stdio: 'pipe' })
    return directory
  })
}

/**
 * Boots Debian 13 for x86-64 like a server: with its own kernel, systemd, cgroup v2, AppArmor and a current Docker. Its
 * name is `manager`. Needs `amd64`.
 * @param shared the directory that it sees as `/mnt`.
 */
export function bootAmd64(shared: string): Promise<EmulatedMachine> {
  return EmulatedMachine.boot({
    architecture: 'amd64',
    files: buildMachine(),
    memory: '1536M',
    shared,
    setUp,
  })
}
