import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { cachedFile } from '../runner/cache.js'
import { DaemonProcess } from '../cluster/daemon-process.js'
import { unpackDebian } from '../images/debian-packages.js'
import { online } from '../runner/sandbox.js'

const packages = `
linux-image-arm64 base-files base-passwd netbase libc-bin bash dash coreutils util-linux mount hostname grep sed mawk
findutils tar gzip perl-base procps kmod busybox-static iproute2 nftables iptables conntrack wireguard-tools wireguard-go
libstdc++6 libatomic1 docker.io docker-cli nfs-kernel-server`

/**
 * Writes the Node.js of the packages and the native modules, all for arm64, into the directory $1. It downloads into
 * $2. Optimizing SQLite would take longer than the tests.
 */
const addNode = `
mkdir -p "$1/node_modules/@koromix/koffi-linux-arm64" "$1/node_modules/better-sqlite3/build/Release"
export CC=aarch64-linux-gnu-gcc CXX=aarch64-linux-gnu-g++ CFLAGS=-O0 CXXFLAGS=-O0
node --input-type=module - "$1" "$2" <<'END'
import { cpSync } from 'node:fs'
import { unverifiedNode } from './packaging/node.mjs'
const { node, addon } = unverifiedNode(process.argv[3], 'arm64')
cpSync(node, process.argv[2] + '/node')
cpSync(addon, process.argv[2] + '/node_modules/better-sqlite3/build/Release/better_sqlite3.node')
END
koffi=$(node -p 'require("./package-lock.json").packages["node_modules/koffi"].version')
cd "$1/node_modules/@koromix"
tar -xzf "$(npm pack --silent "@koromix/koffi-linux-arm64@$koffi")" -C koffi-linux-arm64 --strip-components=1
`

/**
 * Makes `kernel`, `initrd` and `disk` from the unpacked packages in $1, and deletes that directory.
 * Their install scripts would need the emulator, so this does the little of them that tests need.
 */
const makeDisk = `
mv "$1" root
version=$(ls root/usr/lib/modules)
depmod -b root "$version"
cp root/boot/vmlinuz-* kernel
for file in passwd group; do cp "root/usr/share/base-passwd/$file.master" "root/etc/$file"; done
echo '127.0.0.1 localhost' >root/etc/hosts
: >root/etc/resolv.conf
ln -sf mawk root/usr/bin/awk
mkdir -p root/mnt
rm -rf root/var/run
ln -s /run root/var/run
mv arm64/node root/usr/bin/
mv arm64 root/
mkfs.ext4 -q -d root disk 8G
mkdir -p boot/new
cp root/usr/bin/busybox boot/
{
  echo '#!/busybox sh'
  modprobe -d root -S "$version" -C /dev/null -a -D virtio_pci virtio_blk ext4 | awk '$1 == "insmod" && !seen[$2]++ {print $2}' |
    while read -r path; do
      xz -dcf "$path" >"boot/\${path##*/}.raw"
      echo "/busybox insmod /\${path##*/}.raw"
    done
  echo '/busybox mount -t devtmpfs dev /dev; /busybox mount -t ext4 -o nobarrier /dev/vda /new'
  echo 'exec /busybox switch_root /new /bin/sh'
} >boot/init
chmod +x boot/init
(cd boot && find . | cpio --quiet -o -H newc) >initrd
rm -r root boot
`

/** Prepares the guest. The native modules for arm64 cover those in the project's directory. */
const setUp = `
mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs /run; mount -t devtmpfs dev /dev; mkdir /dev/shm /dev/pts /shared /project
mount -t devpts pts /dev/pts; ln -s /proc/self/fd /dev/fd; mount --bind /tmp /tmp
modprobe -a 9pnet_virtio 9p overlay tun sctp nfsv4 nfsd
mount -t 9p -o ro,trans=virtio,msize=512000,cache=loose project /shared
mount -t overlay -o lowerdir=/arm64:/shared overlay /project
ip link set lo up`

/** Returns the directory with the machine's files. The first call downloads Debian and compiles SQLite. */
function machineFiles(): string {
  const lock = readFileSync('package-lock.json', 'utf8')
  const inputs = [packages, addNode, makeDisk, readFileSync('packaging/node.json', 'utf8')]
  const natives = lock.match(/node_modules\/(koffi|better-sqlite3)": \{\s+"version": "[^"]+/g) ?? []
  return cachedFile('arm64-machine', [...inputs, ...natives], (scratch) => {
    const directory = join(scratch, 'machine')
    // All downloads go into `scratch`, because two tests may build the machine at once.
    const root = unpackDebian(join(basename(scratch), 'debian'), {
      suite: 'trixie',
      architecture: 'arm64',
      packages: packages.trim().split(/\s+/),
    })
    execFileSync(...online('sh', '-euc', addNode, 'sh', join(directory, 'arm64'), scratch), { stdio: 'pipe' })
    execFileSync('sh', ['-euc', makeDisk, 'sh', root], { cwd: directory, stdio: 'pipe' })
    return directory
  })
}

/**
 * Debian 13 for arm64 with its own kernel, in QEMU, without a network. It reads the current directory, and its changes
 * vanish when it stops. Needs `arm64`.
 */
class Arm64Machine {
  readonly #qemu: DaemonProcess

  private constructor(directory: string) {
    // With `-icount`, the guest's clock follows its instructions, so that it seems slow but never overloaded.
    const machine = '-M virt -cpu cortex-a72 -smp 1 -m 4G -accel tcg,tb-size=1024 -icount shift=0'
    const devices = '-nic none -display none -monitor none -serial stdio -no-reboot'
    const options = {
      kernel: join(directory, 'kernel'),
      initrd: join(directory, 'initrd'),
      append: 'console=ttyAMA0 quiet panic=-1 mitigations=off norandmaps',
      drive: `file=${join(directory, 'disk')},format=raw,if=virtio,snapshot=on`,
      virtfs: 'local,mount_tag=project,path=.,security_model=none,readonly=on,multidevs=remap',
    }
    const line = [
      ...`--pdeathsig KILL qemu-system-aarch64 ${machine} ${devices}`.split(' '),
      ...Object.entries(options).flatMap(([name, value]) => [`-${name}`, value]),
    ]
    this.#qemu = new DaemonProcess('qemu', 'setpriv', line, process.env, 'pipe')
    // If a test hangs, this shows how far it came.
    this.#qemu.child.stdout?.pipe(process.stdout)
  }

  static async boot(): Promise<Arm64Machine> {
    const machine = new Arm64Machine(machineFiles())
    try {
      await machine.#printed(/^# $/m, 0)
      await machine.run(setUp.trim().replaceAll('\n', '; '))
      return machine
    } catch (error) {
      await machine.stop()
      throw error
    }
  }

  /**
   * Runs one line of shell as root, and returns its output. The current directory of this process is `/project`.
   * @throws with the output if the line fails.
   */
  async run(line: string): Promise<string> {
    const from = this.#qemu.log().length
    const environment = 'export PATH=/usr/sbin:/usr/bin HOME=/root TERM=dumb'
    this.#qemu.child.stdin?.write(`echo; : | (set -e; ${environment}; ${line}); echo "exit code $?"\n`)
    const [, output = '', code] = await this.#printed(/\n\n([^]*)exit code (\d+)\n/, from)
    if (code !== '0') throw new Error(`${line}: exit code ${code}\n${output}`)
    return output
  }

  async stop(): Promise<void> {
    this.#qemu.signal('SIGKILL')
    await this.#qemu.exit()
  }

  /** Waits for text on the console. Unlike `eventually`, it has no limit, because emulation takes many minutes. */
  async #printed(pattern: RegExp, from: number): Promise<RegExpExecArray> {
    for (;;) {
      const match = pattern.exec(this.#qemu.log().slice(from).replaceAll('\r', ''))
      if (match !== null) return match
      this.#qemu.assertRunning()
      await setTimeout(250)
    }
  }
}

/**
 * Runs test files in an `Arm64Machine`, each as a subtest that fails if the file skips anything.
 * @param files such as `contract/netlink`.
 */
export async function testOnArm64(t: TestContext, files: readonly string[]): Promise<void> {
  const machine = await Arm64Machine.boot()
  t.after(() => machine.stop())
  assert.match(await machine.run('uname -r; node -p process.arch'), /\narm64\n/)
  for (const file of files) {
    await t.test(file, async () => {
      const path = relative('.', fileURLToPath(new URL(`../../${file}.test.js`, import.meta.url)))
      const output = await machine.run(`cd /project; node ${path}`)
      assert.match(output, /^ℹ pass [1-9][^]*^ℹ skipped 0$/m)
    })
  }
}
