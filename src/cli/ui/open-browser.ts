import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const openers: Partial<Record<NodeJS.Platform, readonly [string, ...string[]]>> = {
  darwin: ['open'],
  win32: ['cmd', '/c', 'start', ''],
}

/**
 * Tries to open `url` in a browser. If no browser starts, the user can open the printed address by hand.
 * Command lines are visible to all users, so the browser gets the path of a private file that redirects to `url`.
 * @returns a function that deletes the file.
 */
export function openBrowser(url: string): () => void {
  const folder = mkdtempSync(join(tmpdir(), 'skep-ui-'))
  const file = join(folder, 'dashboard.html')
  const page = `<!doctype html><title>Skep</title><meta http-equiv="refresh" content="0; url=${url}">\n`
  writeFileSync(file, page, { mode: 0o600 })
  const [program, ...args] = openers[process.platform] ?? ['xdg-open']
  const child = spawn(program, [...args, file], { stdio: 'ignore', detached: true })
  child.once('error', () => undefined)
  child.unref()
  return () => rmSync(folder, { recursive: true, force: true })
}
