import { Type, type Static } from 'typebox'
import { dockerSocket, movedDockerSocket, systemSkepdSocket } from '../../model/docker-socket.js'
import { Shape } from '../../model/shape.js'
import { shell } from '../../model/shell.js'
import type { SshHost } from './ssh-host.js'

const matching = (pattern: string) => Type.String({ pattern: `^(${pattern})$`, maxLength: 253 })
const address = matching('[0-9a-f.:]*')
const swarmStates = ['inactive', 'pending', 'active', 'error', 'locked'] as const

/** Plans print these values, also in commands for the user. So none may have a character that steers a shell or a terminal. */
const factsShape = new Shape(
  Type.Object({
    uid: matching('\\d+'),
    hostname: matching('\\w[\\w.-]*'),
    init: Type.Enum(['systemd', '']),
    format: Type.Enum(['deb', 'rpm', '']),
    /** As the host's packages spell it, such as `amd64` or `x86_64`. */
    architecture: matching('\\w+'),
    /** The version of the installed Skep, or empty. */
    release: matching('[\\w.+-]*'),
    /** The state of Docker's own swarm mode. Empty if an engine is installed, but does not respond. */
    engine: Type.Enum([...swarmStates, 'missing', '']),
    /** Whether skepd serves Docker's socket. `free`: not yet, but a switch would stop no container. */
    socket: Type.Enum(['on', 'free', 'off']),
    /** The state of skepd in its swarm. Empty if it does not respond. */
    state: Type.Enum([...swarmStates, '']),
    nodeId: matching('\\w*'),
    isManager: Type.Enum(['true', 'false', '']),
    /** The host's own address at which `ssh` has arrived. */
    sshAddress: address,
    /** The address from which the host reaches the manager. Empty if it has no route. */
    routeAddress: address,
    /** Whether one of the host's interfaces has the manager's address. */
    hasManagerIp: Type.Enum(['true', '']),
    firewall: Type.Enum(['ufw', 'firewalld', '']),
  }),
)

export type HostInventory = Readonly<Static<typeof factsShape.schema>> & { readonly destination: string }

const script = (managerIp: string) => shell`
exec 2>/dev/null
export LC_ALL=C
has() { command -v "$1" >/dev/null; }
info() { timeout 20 docker -H "unix://$1" info --format "$2"; }
engine=${dockerSocket} socket=off
if [ -S ${movedDockerSocket} ]; then engine=${movedDockerSocket} socket=on
elif [ "$(info $engine {{.ContainersRunning}} || echo none)" = 0 ] && systemctl cat docker | grep -q fd://; then socket=free
fi
node=$(info ${systemSkepdSocket} {{.Swarm.LocalNodeState}},{{.Swarm.NodeID}},{{.Swarm.ControlAvailable}}) || node=
echo "
uid=$(id -u)
hostname=$(uname -n)
init=$([ -d /run/systemd/system ] && echo systemd)
format=$(if has apt-get; then echo deb; elif has dnf; then echo rpm; fi)
architecture=$(has apt-get && dpkg --print-architecture || uname -m)
release=$(systemctl cat skepd >/dev/null && skep --version | cut -d ' ' -f 3)
engine=$(if has docker || has podman; then info $engine {{.Swarm.LocalNodeState}}; else echo missing; fi)
socket=$socket
state=$(echo "$node" | cut -d , -f 1)
nodeId=$(echo "$node" | cut -d , -f 2)
isManager=$(echo "$node" | cut -d , -f 3)
sshAddress=$(echo "$SSH_CONNECTION" | cut -d ' ' -f 3 | cut -d % -f 1)
routeAddress=$(ip route get ${managerIp} | grep -o ' src [^ ]*' | cut -d ' ' -f 3)
hasManagerIp=$(ip -o address show to ${managerIp} | grep -q . && echo true)
firewall=$(if ufw status | grep -qw active; then echo ufw; elif systemctl -q is-active firewalld; then echo firewalld; fi)"`

/**
 * Examines a host, and changes nothing there.
 * @param managerIp the address for `routeAddress` and `hasManagerIp`.
 * @throws {Error} if the host cannot be reached, or its reply is malformed.
 */
export function examineHost(host: SshHost, managerIp = ''): Promise<HostInventory> {
  return host.attempt(async () => parseFacts(host.destination, await host.run(script(managerIp))))
}

/** Reads lines of `NAME=VALUE`. It ignores all others, which a login script may print. */
export function parseFacts(destination: string, reply: string): HostInventory {
  const lines = [...reply.matchAll(/^(\w+)=(.*)$/gm)].map(([, name = '', value]) => [name, value] as const)
  const facts: unknown = Object.fromEntries(lines)
  if (!factsShape.validate(facts)) throw new Error(`its reply is malformed${factsShape.errors(facts)}`)
  return { ...facts, destination }
}
