import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const openers: Partial<Record<NodeJS.Platform, readonly [string, ...string[]]>> = {
  darwin: ['open'],
  win32: ['cmd', '/c', 'start', ''],
}

/**
 * Starts a browser. If there is none, users can open the printed address. Every user can read the arguments of a process,
 * so the browser gets the name of a private file that leads to `url`.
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
