// A Git repository's config can name commands to run, such as filters. Anyone who can write to the project's directory
// can set them, including a container that mounts it. So this module keeps Git from running any of them.
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { userDirectory } from '../../client/user-directory.js'

const timeoutMs = 5000

async function git(cwd: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
  // Forbid fetching. A partial clone fetches missing objects on demand, with a command that its config can choose.
  const env = { ...process.env, GIT_NO_LAZY_FETCH: '1', GIT_ALLOW_PROTOCOL: 'none', ...variables }
  const allArgs = ['--no-optional-locks', '-c', 'core.fsmonitor=false', ...args]
  const { stdout } = await promisify(execFile)('git', allArgs, { cwd, env, timeout: timeoutMs })
  return stdout.trim()
}

/**
 * Describes a directory's Git commit, such as `3f2c1ab Add a cart`. `-dirty` follows the hash if tracked files differ.
 */
export async function readGitMessage(directory: string): Promise<string | undefined> {
  try {
    const mark = (await hasChanges(directory)) ? '-dirty' : ''
    return await git(directory, ['log', '-1', '--no-show-signature', `--format=%h${mark} %<(100,trunc)%s`])
  } catch {
    // A project needs neither Git nor a commit.
    return undefined
  }
}

/** Whether Git tracks a file. For a symbolic link, the target counts. */
export async function isTracked(path: string): Promise<boolean> {
  try {
    const file = realpathSync(path)
    return (await git(dirname(file), ['--literal-pathspecs', 'ls-files', '--', basename(file)])) !== ''
  } catch {
    return false
  }
}

/** Returns the default branch of the remote `origin`, or else the current branch. Undefined if Git knows neither. */
export async function findDefaultBranch(directory: string): Promise<string | undefined> {
  const read = (ref: string) => git(directory, ['symbolic-ref', '--quiet', ref]).catch(() => undefined)
  const ref = (await read('refs/remotes/origin/HEAD')) ?? (await read('HEAD'))
  return ref?.replace(/^refs\/(remotes\/origin|heads)\//, '')
}

/**
 * Whether tracked files differ from the commit. `git status` has no flag that disables the repository's filters. So it
 * runs in a temporary repository without a config, which points to the real one's index and objects.
 */
async function hasChanges(directory: string): Promise<boolean> {
  const paths = ['--show-toplevel', '--git-path', 'index', '--git-path', 'objects']
  const output = await git(directory, ['rev-parse', ...paths, 'HEAD'])
  const [top = '', index = '', objects = '', commit = ''] = output.split('\n')
  const tempRepository = mkdtempSync(join(userDirectory(), 'git-'))
  try {
    mkdirSync(join(tempRepository, 'refs'))
    writeFileSync(join(tempRepository, 'HEAD'), commit)
    const flags = ['--porcelain', '--untracked-files=no', '--ignore-submodules=dirty', '--no-renames']
    const changes = await git(directory, ['-c', 'core.fileMode=false', 'status', ...flags, '.'], {
      GIT_DIR: tempRepository,
      GIT_WORK_TREE: top,
      GIT_INDEX_FILE: resolve(directory, index),
      GIT_OBJECT_DIRECTORY: resolve(directory, objects),
    })
    return changes !== ''
  } finally {
    rmSync(tempRepository, { recursive: true })
  }
}

/**
 * Checks that the commit in `message` is an ancestor of the directory's HEAD. Skips shallow clones, whose history is
 * incomplete.
 * @param message an earlier result of `readGitMessage`.
 * @returns the commit's hash if it is not an ancestor.
 */
export async function findMissingCommit(directory: string, message = ''): Promise<string | undefined> {
  const [, commit] = /^([\da-f]{7,})(?:-dirty)? /.exec(message) ?? []
  if (commit === undefined) return undefined
  const isShallow = await git(directory, ['rev-parse', '--is-shallow-repository']).catch(() => undefined)
  if (isShallow !== 'false') return undefined
  try {
    await git(directory, ['merge-base', '--is-ancestor', commit, 'HEAD'])
    return undefined
  } catch {
    return commit
  }
}
