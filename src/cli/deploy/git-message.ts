// A repository's own settings can name programs, and anyone who can write a project's directory chooses them. That
// includes a container that mounts it. So Git must not start any of them.
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { userDirectory } from '../../client/user-directory.js'

const timeoutMs = 5000

async function git(cwd: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
  // A partial clone would fetch a missing object, with the transport that its settings name.
  const env = { ...process.env, GIT_NO_LAZY_FETCH: '1', GIT_ALLOW_PROTOCOL: 'none', ...variables }
  const line = ['--no-optional-locks', '-c', 'core.fsmonitor=false', ...args]
  return (await promisify(execFile)('git', line, { cwd, env, timeout: timeoutMs })).stdout.trim()
}

/**
 * Describes a directory's Git commit, such as `3f2c1ab Add a cart`. `-dirty` follows the hash if tracked files differ.
 */
export async function gitMessage(directory: string): Promise<string | undefined> {
  try {
    const mark = (await hasChanges(directory)) ? '-dirty' : ''
    return await git(directory, ['log', '-1', '--no-show-signature', `--format=%h${mark} %<(100,trunc)%s`])
  } catch {
    // A project needs neither Git nor a commit.
    return undefined
  }
}

/**
 * Whether tracked files differ from the commit. No flag keeps `git status` from running the repository's filters, so it
 * gets an empty repository that borrows the index and the objects.
 */
async function hasChanges(directory: string): Promise<boolean> {
  const paths = ['--show-toplevel', '--git-path', 'index', '--git-path', 'objects']
  const facts = await git(directory, ['rev-parse', ...paths, 'HEAD'])
  const [top = '', index = '', objects = '', commit = ''] = facts.split('\n')
  const empty = mkdtempSync(join(userDirectory(), 'git-'))
  try {
    mkdirSync(join(empty, 'refs'))
    writeFileSync(join(empty, 'HEAD'), commit)
    const flags = ['--porcelain', '--untracked-files=no', '--ignore-submodules=dirty', '--no-renames']
    const changes = await git(directory, ['-c', 'core.fileMode=false', 'status', ...flags, '.'], {
      GIT_DIR: empty,
      GIT_WORK_TREE: top,
      GIT_INDEX_FILE: resolve(directory, index),
      GIT_OBJECT_DIRECTORY: resolve(directory, objects),
    })
    return changes !== ''
  } finally {
    rmSync(empty, { recursive: true })
  }
}

/**
 * Returns the commit with which a `gitMessage` begins, if the directory's history lacks it. A shallow clone cannot
 * tell.
 */
export async function missingCommit(directory: string, message = ''): Promise<string | undefined> {
  const [, commit] = /^([\da-f]{7,})(?:-dirty)? /.exec(message) ?? []
  const isShallow =
    commit && (await git(directory, ['rev-parse', '--is-shallow-repository']).catch(() => undefined))
  if (commit === undefined || isShallow !== 'false') return undefined
  return git(directory, ['merge-base', '--is-ancestor', commit, 'HEAD']).then(
    () => undefined,
    () => commit,
  )
}
