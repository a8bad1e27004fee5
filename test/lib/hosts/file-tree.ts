import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { writeAttribute } from '../../../src/worker/transfer/archive/syscalls.js'

const bash = async (cwd: string, script: string) =>
  (
    await promisify(execFile)('bash', ['-ec', script], {
      cwd,
      encoding: 'latin1',
      env: { ...process.env, LC_ALL: 'C' },
    })
  ).stdout

/** `cap_net_raw=ep`, and a default ACL that lets user 1234 read. */
const capability = 'AQAAAgAgAAAAAAAAAAAAAAAAAAA='
const acl = Buffer.from(
  '0200000001000700ffffffff02000400d204000004000500ffffffff10000500ffffffff20000500ffffffff',
  'hex',
)

/** Fills a directory with everything that a copy can get wrong. Owners, devices and capabilities need root. */
export async function fillTree(root: string, randomMb: number): Promise<void> {
  await bash(
    root,
    String.raw`
    mkdir -p deep/er empty many
    head -c ${randomMb}M /dev/urandom >random
    head -c ${randomMb}K /dev/urandom | split -b 1000 -a 4 - many/
    echo one >deep/er/file; ln deep/er/file hard; ln hard deep/hard
    ln -s /etc/passwd absolute; ln -s nowhere dangling; ln -P dangling dangling-too
    echo odd >$'not-utf8-\xff\n'; echo program >setuid; : >nothing; mkfifo fifo
    truncate -s 64M sparse
    echo island | dd of=sparse bs=1 seek=5242877 conv=notrunc status=none
    head -c 2M /dev/zero >zeros
    if [ $UID = 0 ]; then mknod null c 1 3; chown -h 999:70000 . deep hard setuid dangling; fi
    chmod 4751 setuid; chmod 1777 empty; chmod 750 .
    touch -d '1969-07-20 20:17:40.123456789' nothing`,
  )
  writeAttribute(`${root}/hard`, 'user.binary', 'AP8A')
  writeAttribute(`${root}/deep`, 'system.posix_acl_default', acl.toString('base64'))
  if (process.getuid?.() === 0) writeAttribute(`${root}/setuid`, 'security.capability', capability)
}

/** Describes a tree with find and GNU tar, which share no code with Skep's archive. @param ignored a pattern of attributes. */
export function describeTree(root: string, ignored = 'none'): Promise<string> {
  return bash(
    root,
    String.raw`
    set -o pipefail
    find . -printf '%p %M %U:%G %n %T@ %l\n' | sort
    du -m sparse zeros
    # Exit code 1 means that a file has changed meanwhile. A renewed marker does that, and changes nothing that is compared.
    { tar -c --sort=name --numeric-owner --xattrs --xattrs-include='*' --xattrs-exclude='${ignored}' \
      --pax-option=exthdr.name=header,delete=atime,delete=ctime . || [ $? = 1 ]; } | cksum`,
  )
}
