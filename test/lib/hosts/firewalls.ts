import { unpackDebian } from '../images/debian-packages.js'
import { eventually } from '../eventually.js'
import type { Host } from './host.js'

/** Gives a machine the programs of the unpacked Debian in $1. They run in a private copy of it, which shares `/run`. */
const install = `
root=/dev/shm/firewalls/root
mkdir -p $root $root.upper $root.work
mount -t overlay -o lowerdir=$1,upperdir=$root.upper,workdir=$root.work overlay $root
for directory in proc sys dev run; do mkdir -p $root/$directory; mount --bind /$directory $root/$directory; done
mkdir -p $root/tmp $root/var/log /run/dbus
ln -s /run $root/var/run
cp /etc/passwd /etc/group $root/etc
grep -q ^messagebus: $root/etc/passwd || echo messagebus:x:999:999::/:/bin/false >>$root/etc/passwd
cp $root/usr/share/ufw/iptables/*.rules $root/usr/share/ufw/ufw.conf $root/etc/ufw
mount -t tmpfs -o mode=755 tmpfs /usr/local/sbin
for program in ufw firewalld firewall-cmd dbus-daemon; do
  printf '#!/bin/sh\\nPATH=/usr/sbin:/usr/bin:/sbin:/bin exec chroot %s %s "$@"\\n' $root $program >/usr/local/sbin/$program
  chmod +x /usr/local/sbin/$program
done
`

/** The `/etc` of the programs that `installFirewalls` installs, as a path on the host. */
export const firewallsEtc = '/dev/shm/firewalls/root/etc'

/** Installs Debian 12's `ufw`, `firewalld` and `firewall-cmd` on a host until it reboots. Both firewalls stay off. */
export async function installFirewalls(host: Host): Promise<void> {
  const packages = ['ufw', 'firewalld', 'dash', 'coreutils', 'grep', 'sed', 'procps', 'netbase']
  await host.exec('sh', '-euc', install, 'sh', unpackDebian('firewalls', { suite: 'bookworm', packages }))
}

/** Installs and starts firewalld, with a system bus at the usual path. Start the engine afterwards. */
export async function startFirewalld(host: Host): Promise<void> {
  await installFirewalls(host)
  // This firewalld crashes if a newer `nft` than its own has written rules, so the host gets the machine's `nft` back.
  await host.exec('sh', '-euc', 'nft=$(command -v nft); if mountpoint -q $nft; then umount $nft; fi')
  await host.exec('/usr/local/sbin/dbus-daemon', '--system', '--fork', '--nopidfile')
  const daemon = host.spawn('firewalld', '/usr/local/sbin/firewalld', ['--nofork', '--nopid'])
  await eventually('firewalld to run', async () => {
    return !daemon.running || (await host.exec('/usr/local/sbin/firewall-cmd', '--state')) !== ''
  })
  daemon.assertRunning()
}
