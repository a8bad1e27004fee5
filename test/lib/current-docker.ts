import { join } from 'node:path'
import { unpackDebian } from './debian-packages.js'

/**
 * The `/usr` of a current Docker engine (that of Debian sid), unpacked when no test has done it before.
 * Everything in it works where it is mounted over the `/usr` of a Debian machine.
 * @throws when the packages cannot be fetched.
 */
export function currentDockerUsr(): string {
  const folder = unpackDebian('docker', {
    suite: 'sid',
    packages: ['docker.io', 'iptables', 'procps'],
    alone: ['golang-github-docker-docker-dev'],
  })
  return join(folder, 'usr')
}

/** The file in which that Docker describes its API. */
export function currentDockerDescription(): string {
  return join(currentDockerUsr(), 'share/gocode/src/github.com/docker/docker/api/swagger.yaml')
}

/** The command line that starts a current dockerd, beside the machine's own. It works in any namespaces. */
export function currentDockerd(args: readonly string[]): [command: string, ...args: string[]] {
  // Containers that it starts see its `/run`: named namespaces appear here and there.
  const enter = 'unshare --mount --propagation unchanged env PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c'
  const [command = '', ...words] = enter.split(' ')
  return [command, ...words, 'mount --bind "$0" /usr && exec dockerd "$@"', currentDockerUsr(), ...args]
}
