import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync } from 'node:fs'

/** Unmounts everything below a directory. */
export function unmountBelow(dir: string): void {
  if (!existsSync('/proc/self/mounts')) return
  const mounts = readFileSync('/proc/self/mounts', 'utf8').split('\n')
  const paths = mounts.map((line) => line.split(' ')[1] ?? '').filter((path) => path.startsWith(`${dir}/`))
  for (const path of paths.reverse()) spawnSync('umount', ['--lazy', path])
}

/** Deletes a directory that may contain mounts, such as a data root with the secrets of tasks. */
export function removeDirectory(dir: string): void {
  unmountBelow(dir)
  rmSync(dir, { recursive: true, force: true })
}
