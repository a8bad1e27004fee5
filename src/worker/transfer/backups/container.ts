import Type from 'typebox'
import { withDeadline } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import { newId } from '../../../env/id.js'
import { variablesOf } from '../../../model/backups.js'
import { errorText, wrongState } from '../../../model/errors.js'
import { Shape } from '../../../model/shape.js'
import type { Repository } from '../../../wire/calls/backup-calls.js'
import { EngineApi } from '../../engine/api.js'
import { tolerating } from '../../engine/client.js'
import { readFrames, readLines } from '../../engine/docker/multiplexed.js'
import type { HostEngine } from '../../engine/index.js'
import { createdShape } from '../../engine/responses.js'
import type { ContainerCreateBody, EngineMount } from '../../engine/types.js'
import { helperLabel } from '../volumes/engine-volumes.js'

export interface CommandOptions {
  readonly signal: AbortSignal
  /** Gets each line of standard output. */
  readonly onOutput?: ((line: string) => void) | undefined
  /** Gets each line of standard error. If it throws, the command fails with that error. */
  readonly onError?: (line: string) => void
}

/** Runs a command, and resolves with its exit code. */
export type RunCommand = (command: readonly string[], options: CommandOptions) => Promise<number>

/** Gives `work` a place that has restic, a shell, the repository's settings, and these mounts. */
export type ResticPlace = <T>(
  repository: Repository,
  mounts: readonly EngineMount[],
  signal: AbortSignal,
  work: (run: RunCommand) => Promise<T>,
) => Promise<T>

/** The path at which a container has the target, if that is a folder. */
export const targetFolder = '/target'
const cacheVolume = 'skep-backup-cache'
const interruptTimeoutMs = 5000
const execPollMs = 20
const execShape = new Shape(Type.Object({ Running: Type.Boolean(), ExitCode: Type.Unknown() }))

/** The container's main process. It ends after two idle minutes, in case skepd has been killed. */
const idleScript =
  'while [ $((idle += 1)) -lt 24 ]; do sleep 5; ! pidof restic sync find || idle=0; done >/dev/null'
const interruptScript = 'killall -INT restic; while pidof restic; do sleep 0.1; done'
const sshScript = `cd /root/.ssh && umask 077 && echo "$SSH_KEY" >key && echo "$SSH_HOSTS" >known_hosts &&
  printf '%s\\n' 'IdentityFile ~/.ssh/key' 'BatchMode yes' 'ServerAliveInterval 30' >config`

/**
 * Runs restic in containers of the engine. So hosts need no restic, and a task that swaps a folder for a link cannot
 * make it read the host's files. Secrets go only into the environment of an exec, which `docker inspect` does not show.
 */
export function resticContainers(env: Env, engine: HostEngine): ResticPlace {
  const api = new EngineApi(engine)
  let owner: string | undefined

  /** restic removes its lock after SIGINT. If that fails, the lock expires. */
  async function remove(id: string, isBusy: boolean): Promise<void> {
    const interrupt = (signal: AbortSignal) =>
      execIn(env, api, id, { Cmd: ['sh', '-c', interruptScript] }, { signal })
    if (isBusy) await Promise.allSettled([withDeadline(env, interruptTimeoutMs, interrupt)])
    await tolerating([404, 409], api.removeContainer(id))
  }

  return async (repository, mounts, signal, work) => {
    if (engine.kind === 'simulated')
      throw wrongState('backups need a real engine, but this node simulates one')
    const { url, path, password, image } = repository
    const Env = [
      `RESTIC_REPOSITORY=${url.startsWith('/') ? targetFolder : url}/${path}`,
      `RESTIC_PASSWORD=${password}`,
      ...variablesOf(repository),
    ]
    owner ??= newId(env)
    for (const { Id, Labels } of await api.listContainers(helperLabel))
      if (Labels?.[helperLabel] !== owner) await remove(Id, true)
    if ((await api.findImage(image, signal)) === undefined) {
      await api.pullImage(image, undefined, signal).catch((cause: unknown) => {
        throw wrongState(`cannot pull ${image}: ${errorText(cause)}`, cause)
      })
    }
    const name = `skep-backup-${newId(env)}`
    // An aborted request could still create the container, and nobody would remove it.
    const id = await api.createContainer(
      name,
      specOf(name, repository, mounts, owner),
      new AbortController().signal,
    )
    let isBusy = false
    const run: RunCommand = async (Cmd, options) => {
      isBusy = true
      const exitCode = await execIn(env, api, id, { Cmd, Env }, options)
      isBusy = false
      return exitCode
    }
    try {
      await api.startContainer(id)
      if (url.startsWith('sftp:') && (await run(['sh', '-c', sshScript], { signal })) !== 0)
        throw wrongState(`cannot store the SSH key in a container of ${image}`)
      return await work(run)
    } finally {
      await remove(id, isBusy)
    }
  }
}

function specOf(
  name: string,
  { url, image }: Repository,
  mounts: readonly EngineMount[],
  owner: string,
): ContainerCreateBody {
  return {
    Image: image,
    // restic takes a lock with its own host name for stale if it cannot see that process.
    Hostname: name,
    Entrypoint: ['sh', '-c', idleScript],
    User: '0:0',
    Env: ['RESTIC_CACHE_DIR=/cache', 'RESTIC_PROGRESS_FPS=1'],
    Labels: { [helperLabel]: owner },
    HostConfig: {
      AutoRemove: true,
      NetworkMode: 'host',
      UsernsMode: 'host',
      CapAdd: ['MKNOD'],
      SecurityOpt: ['label=disable'],
      // The memory that restic needs grows with the repository, so no limit fits. It must die before a task does.
      OomScoreAdj: 800,
      Tmpfs: { '/root/.ssh': 'mode=700' },
      Mounts: [
        ...mounts,
        { Type: 'volume', Source: cacheVolume, Target: '/cache' },
        ...(url.startsWith('/') ? [{ Type: 'bind', Source: url, Target: targetFolder }] : []),
      ],
    },
  }
}

/** Runs a command in a container, and resolves with its exit code. An abort does not end the command. */
export async function execIn(
  env: Env,
  api: EngineApi,
  containerId: string,
  process: { readonly Cmd: readonly string[]; readonly Env?: readonly string[] },
  { signal, onOutput, onError }: CommandOptions,
): Promise<number> {
  const json = { ...process, AttachStdout: true, AttachStderr: true }
  const { Id } = await api.read(createdShape, 'POST', `/containers/${containerId}/exec`, { json, signal })
  const { body } = await api.open('POST', `/exec/${Id}/start`, {
    json: { Detach: false, Tty: false },
    signal,
  })
  async function* stdout(): AsyncGenerator<Buffer> {
    for await (const frames of readFrames(body)) {
      for (const { stream, data } of frames) {
        if (stream !== 1) for (const line of data.toString().split('\n')) onError?.(line)
        else if (onOutput !== undefined) yield data
      }
    }
  }
  for await (const line of readLines(stdout())) onOutput?.(line.toString())
  for (;;) {
    const { Running, ExitCode } = await api.read(execShape, 'GET', `/exec/${Id}/json`, { signal })
    if (!Running) return typeof ExitCode === 'number' ? ExitCode : -1
    await sleep(env, execPollMs, signal)
  }
}
