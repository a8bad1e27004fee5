import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { shell } from '../../model/shell.js'
import type { HostInventory } from './facts.js'
import { packageCache, type PackageFile } from './packages.js'
import type { SshHost } from './ssh-host.js'

// A new server often still runs its own updates, so apt waits for their lock. Ubuntu's needrestart must restart nothing.
const apt = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
add() { apt-get install --yes -o DPkg::Lock::Timeout=600 -o DPkg::Use-Pty=0 -o DPkg::Options::=--force-confold "$@"; }
apt-get update`

/** Debian 13 has the CLI in a package of its own. Without `apparmor`, Docker starts no container on Debian's kernel. */
const dockerByApt = `${apt}
add --no-install-recommends docker.io apparmor ca-certificates
command -v docker || add --no-install-recommends docker-cli`

export async function installDocker(host: SshHost, format: HostInventory['format']): Promise<void> {
  const install = format === 'deb' ? dockerByApt : 'dnf install --assumeyes moby-engine'
  await host.run(quietly(`${install}\nsystemctl enable --now docker`))
}

/** Uploads a package, and installs it. skepd then runs in that version. */
export async function installSkep(host: SshHost, { path, format }: PackageFile): Promise<void> {
  const content = await readFile(path)
  const checksum = createHash('sha256').update(content).digest('hex')
  const upload = shell`folder=${packageCache} name=${basename(path)}
mkdir -p "$folder"
cd "$folder"
cat >upload
echo ${checksum} ' upload' | sha256sum --check
mv upload "$name"`
  const install = format === 'deb' ? `${apt}\nadd --install-recommends` : 'dnf install --assumeyes'
  const script = `${upload}
${install} "./$name"
find . -type f ! -name "$name" -delete
systemctl enable --now skepd`
  await host.run(quietly(script), content)
}

/** Sends a script's output to a file, so that a lost connection cannot end it halfway. After a failure, prints the end. */
const quietly = (script: string) => `log=$(mktemp)
trap '[ $? = 0 ] || tail -n 15 $log >&2; rm $log' EXIT
(${script}) >$log 2>&1`
