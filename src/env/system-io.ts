import { existsSync } from 'node:fs'
import { createServer } from 'node:https'
import { networkInterfaces } from 'node:os'
import { connect } from 'node:tls'
import { DatabaseThread } from './db/database-thread.js'
import type { Env } from './env.js'
import type { IoEnv, TlsNetwork } from './io.js'
import { refillBallast, releaseBallast } from './ballast.js'
import { systemFiles } from './system-files.js'
import { systemWeb } from './web.js'

/**
 * Matches the bridges and veth pairs of container engines. Other nodes cannot reach this node through them. Docker
 * names a bridge after its network's ID, while one such as `br-lan` is the host's own.
 */
export const engineInterface = /^(docker|br-[\da-f]{12}$|veth|podman|cni|sk)/

export const systemNetwork: TlsNetwork = {
  createServer,
  connect: (options) => connect(options).setNoDelay(),
  interfaces: () =>
    Object.entries(networkInterfaces())
      .filter(([name]) => !engineInterface.test(name))
      .map(([name, addresses = []]) => ({
        name,
        addresses: addresses.map(({ address }) => address),
        isLoopback: addresses.some(({ internal }) => internal),
        isDevice: existsSync(`/sys/class/net/${name}/device`),
      })),
}

/**
 * Adds this machine's network and disk access to `env`, which must be a plain object because it is shallow-copied.
 * @param directory the directory of the reserved disk space (see `ballast.ts`), if the process keeps any.
 */
export function withSystemIo(env: Env, directory?: string): IoEnv {
  return {
    ...env,
    network: systemNetwork,
    web: systemWeb,
    files: systemFiles,
    openDatabase: (path, schema, fraction = 0) =>
      DatabaseThread.open(path, {
        schema,
        log: env.log,
        ballast: directory === undefined ? undefined : { directory, fraction },
      }),
    ...(directory !== undefined && {
      refillBallast: (hasFreeSpace) => refillBallast(directory, hasFreeSpace),
      releaseBallast: (fraction) => releaseBallast({ directory, fraction }),
    }),
    crash: (error) =>
      process.nextTick(() => {
        throw error
      }),
  }
}
