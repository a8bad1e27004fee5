// A repository's own settings can name programs, and anyone who can write a project's folder chooses them. That includes
// a container that mounts it. So Git must not start any of them.
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { userFolder } from '../../client/user-folder.js'

const timeoutMs = 5000

async function git(cwd: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
  // A partial clone would fetch a missing object, with the transport that its settings name.
  const env = { ...process.env, GIT_NO_LAZY_FETCH: '1', GIT_ALLOW_PROTOCOL: 'none', ...variables }
  const line = ['--no-optional-locks', '-c', 'core.fsmonitor=false', ...args]
  return (await promisify(execFile)('git', line, { cwd, env, timeout: timeoutMs })).stdout.trim()
}

/** Describes a folder's Git commit, such as `3f2c1ab Add a cart`. `-dirty` follows the hash if tracked files differ. */
export async function gitMessage(folder: string): Promise<string | undefined> {
  try {
    const mark = (await hasChanges(folder)) ? '-dirty' : ''
    return await git(folder, ['log', '-1', '--no-show-signature', `--format=%h${mark} %<(100,trunc)%s`])
  } catch {
    // A project needs neither Git nor a commit.
    return undefined
  }
}

/**
 * Whether tracked files differ from the commit. No flag keeps `git status` from running the repository's filters, so it
 * gets an empty repository that borrows the index and the objects.
 */
async function hasChanges(folder: string): Promise<boolean> {
  const paths = ['--show-toplevel', '--git-path', 'index', '--git-path', 'objects']
  const facts = await git(folder, ['rev-parse', ...paths, 'HEAD'])
  const [top = '', index = '', objects = '', commit = ''] = facts.split('\n')
  const empty = mkdtempSync(join(userFolder(), 'git-'))
  try {
    mkdirSync(join(empty, 'refs'))
    writeFileSync(join(empty, 'HEAD'), commit)
    const flags = ['--porcelain', '--untracked-files=no', '--ignore-submodules=dirty', '--no-renames']
    const changes = await git(folder, ['-c', 'core.fileMode=false', 'status', ...flags, '.'], {
      GIT_DIR: empty,
      GIT_WORK_TREE: top,
      GIT_INDEX_FILE: resolve(folder, index),
      GIT_OBJECT_DIRECTORY: resolve(folder, objects),
    })
    return changes !== ''
  } finally {
    rmSync(empty, { recursive: true })
  }
}

/** Returns the commit with which a `gitMessage` begins, if the folder's history lacks it. A shallow clone cannot tell. */
export async function missingCommit(folder: string, message = ''): Promise<string | undefined> {
  const [, commit] = /^([\da-f]{7,})(?:-dirty)? /.exec(message) ?? []
  const isShallow =
    commit && (await git(folder, ['rev-parse', '--is-shallow-repository']).catch(() => undefined))
  if (commit === undefined || isShallow !== 'false') return undefined
  return git(folder, ['merge-base', '--is-ancestor', commit, 'HEAD']).then(
    () => undefined,
    () => commit,
  )
}
