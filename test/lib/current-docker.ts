import { join } from 'node:path'
import { unpackDebian } from './debian-packages.js'

/**
 * Returns the `/usr` of a current Docker engine (from Debian sid), and unpacks it on first use. Its programs work when
 * it is mounted over the `/usr` of a Debian machine.
 * @throws if the packages cannot be fetched.
 */
export function currentDockerUsr(): string {
  const folder = unpackDebian('docker', {
    suite: 'sid',
    packages: ['docker.io', 'iptables', 'procps'],
    alone: ['golang-github-docker-docker-dev'],
  })
  return join(folder, 'usr')
}

/** Returns the path of the current Docker's API description. */
export function currentDockerDescription(): string {
  return join(currentDockerUsr(), 'share/gocode/src/github.com/docker/docker/api/swagger.yaml')
}

/** Returns the command line that starts a current dockerd instead of the installed one. It works in any namespaces. */
export function currentDockerd(args: readonly string[]): [command: string, ...args: string[]] {
  // Keep mount propagation, so that named network namespaces are visible both inside and outside.
  const enter = 'unshare --mount --propagation unchanged env PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c'
  const [command = '', ...words] = enter.split(' ')
  return [command, ...words, 'mount --bind "$0" /usr && exec dockerd "$@"', currentDockerUsr(), ...args]
}
