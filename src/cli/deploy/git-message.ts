import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

const timeoutMs = 5000

/** Describes a folder's Git commit, such as `3f2c1ab Add a cart`. `-dirty` follows the hash if tracked files differ. */
export async function gitMessage(folder: string): Promise<string | undefined> {
  const git = async (...args: readonly string[]) =>
    (
      await promisify(execFile)('git', ['--no-optional-locks', ...args], { cwd: folder, timeout: timeoutMs })
    ).stdout.trim()
  try {
    const mark = (await git('status', '--porcelain', '--untracked-files=no', '.')) === '' ? '' : '-dirty'
    return await git('log', '-1', '--no-show-signature', `--format=%h${mark} %<(100,trunc)%s`)
  } catch {
    // A project needs neither Git nor a commit.
    return undefined
  }
}
