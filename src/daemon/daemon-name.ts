import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, join } from 'node:path'

/** The name under which the daemon was started. Started through a link named `dockerd`, it behaves like dockerd. */
export type DaemonName = 'skepd' | 'dockerd'

/** Facts about the machine that determine the defaults. */
export interface Machine {
  readonly daemonName: DaemonName
  readonly isRoot: boolean
  readonly environment: Readonly<Record<string, string | undefined>>
}

/** Decides from the executable's name whether to act as skepd or dockerd. `path` must not have symlinks resolved. */
export function detectDaemonName(path: string | undefined): DaemonName {
  return basename(path ?? '') === 'dockerd' ? 'dockerd' : 'skepd'
}

/** Defaults for settings that neither a flag nor the configuration file sets. */
export interface Defaults {
  readonly engine: string
  /** The default value of `--data-root`. */
  readonly dataRoot: string
  readonly socketPath: (dataRoot: string) => string
  /** True if the daemon also listens on its default unix socket when `--host` names only TCP addresses. */
  readonly keepsSocket: boolean
  /** Subdirectory of the data root for Skep's own state. Empty means the data root itself. */
  readonly stateDirectory: string
  /** Subdirectory of the data root for the state of a spawned engine. */
  readonly engineDirectory: string
  readonly pidfile: string | undefined
  readonly configFile: string | undefined
  readonly execRoot: string | undefined
  readonly group: string | undefined
  /** Directory that contains `ca.pem`, `cert.pem` and `key.pem`. */
  readonly certificates: string | undefined
  /** Whether an explicit `--tls=false` or `--tlsverify=false` implies `--allow-insecure-tcp`. */
  readonly noTlsAllowsOpenTcp: boolean
}

/**
 * Returns the defaults for `skepd` or `dockerd`.
 * Behaviour as dockerd: moby cmd/dockerd/daemon.go and daemon/config/config_linux.go.
 */
export function getDefaults({ daemonName, isRoot, environment }: Machine): Defaults {
  if (daemonName === 'skepd') {
    const userRoot = join(environment['XDG_DATA_HOME'] ?? join(homedir(), '.local/share'), 'skep')
    return {
      engine: 'auto',
      dataRoot: isRoot ? '/var/lib/skep' : userRoot,
      socketPath: (dataRoot) => join(dataRoot, 'skepd.sock'),
      keepsSocket: true,
      stateDirectory: '',
      engineDirectory: 'engine',
      pidfile: undefined,
      configFile: undefined,
      execRoot: undefined,
      group: undefined,
      certificates: undefined,
      noTlsAllowsOpenTcp: false,
    }
  }
  const configFile = '/etc/docker/daemon.json'
  return {
    engine: 'spawn',
    dataRoot: '/var/lib/docker',
    socketPath: () => '/var/run/docker.sock',
    keepsSocket: false,
    // Use a subdirectory, because dockerd has its own `swarm` directory in the data root and may clear it.
    stateDirectory: 'skep',
    engineDirectory: '',
    pidfile: '/var/run/docker.pid',
    configFile: existsSync(configFile) ? configFile : undefined,
    execRoot: '/var/run/docker',
    group: 'docker',
    certificates: environment['DOCKER_CERT_PATH'] ?? join(homedir(), '.docker'),
    noTlsAllowsOpenTcp: true,
  }
}
