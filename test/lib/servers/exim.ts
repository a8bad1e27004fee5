import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { machine } from 'node:os'
import { join } from 'node:path'
import { DaemonProcess } from '../cluster/daemon-process.js'
import { eventually } from '../eventually.js'
import { unpackDebs } from '../images/packages.js'

export const mailLogin = { user: 'skep@example.org', password: 'hunter2/#1' }

/** The ports 465 and 587 need TLS and `mailLogin`. Port 25 offers no TLS, but it would take a password. */
const settings = (directory: string, program: string, pemFile: string) => `
exim_path = ${program}
primary_hostname = mail.example.org
spool_directory = ${directory}/spool
log_file_path = ${directory}/spool/%slog
keep_environment = LD_LIBRARY_PATH
daemon_smtp_ports = 25 : 465 : 587
local_interfaces = 127.0.0.1
tls_on_connect_ports = 465
tls_advertise_hosts = \${if eq{$received_port}{25}{}{*}}
tls_certificate = ${pemFile}
acl_smtp_rcpt = recipient
acl_smtp_data = message
begin acl
recipient:
  deny local_parts = nobody
       message = no such user
  accept condition = \${if eq{$received_port}{25}}
  accept authenticated = *
         encrypted = *
message:
  require verify = header_syntax
  accept
begin routers
all:
  driver = accept
  transport = maildir
begin transports
maildir:
  driver = appendfile
  directory = ${directory}/spool/mail
  maildir_format
  envelope_to_add
  user = Debian-exim
begin authenticators
PLAIN:
  driver = plaintext
  server_prompts = :
  server_condition = \${if eq{$auth2 $auth3}{${mailLogin.user} ${mailLogin.password}}}
`

/**
 * Starts Debian's mail server on loopback. Needs `apt`, and `enterOwnNetwork`, because it mounts over `/etc/passwd`.
 * @param directory a new one that all users can read.
 * @param pemFile the server's certificate and key.
 */
export async function startExim(directory: string, pemFile: string) {
  const root = unpackDebs(['exim4-daemon-light'], directory)
  for (const [file, line] of Object.entries({
    passwd: 'Debian-exim:x:925:925::/:',
    group: 'Debian-exim:x:925:',
  })) {
    writeFileSync(join(directory, file), `${line}\n${readFileSync(`/etc/${file}`, 'utf8')}`)
    execFileSync('mount', ['--bind', join(directory, file), `/etc/${file}`])
  }
  const [program, config, spool] = [
    join(root, 'usr/sbin/exim4'),
    join(directory, 'exim.conf'),
    join(directory, 'spool'),
  ]
  writeFileSync(config, settings(directory, program, pemFile))
  mkdirSync(spool)
  execFileSync('chown', ['925:925', spool])
  // Without this bit, Exim's deliveries stay with its own user, and keep the path of the libraries.
  execFileSync('chmod', ['u-s', program])
  const env = { LD_LIBRARY_PATH: join(root, `usr/lib/${machine()}-linux-gnu`) }
  const server = new DaemonProcess('exim', program, ['-C', config, '-bdf', '-odi'], env)
  await eventually('Exim to listen', () => !server.running || readLog().includes('listening'))
  server.assertRunning()

  function readLog(): string {
    return readFileSync(join(spool, 'mainlog'), 'utf8')
  }

  /** Returns the emails for an address, oldest first, with the headers unfolded and the body's soft breaks removed. */
  function readMail(address: string): readonly string[] {
    const inbox = join(spool, 'mail/new')
    return (existsSync(inbox) ? readdirSync(inbox).sort() : [])
      .map((name) => readFileSync(join(inbox, name), 'utf8').replaceAll(/=\n|\n(?=[ \t])/g, ''))
      .filter((mail) => mail.includes(`Envelope-to: ${address}\n`))
  }

  return { server, readLog, readMail }
}
