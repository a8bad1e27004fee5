import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'

/** The container `web` writes to `shared`, and has put a link there. The links beside it are an administrator's. */
export function plantLinks(t: TestContext) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'skep-paths-')))
  t.after(() => rmSync(root, { recursive: true }))
  const at = (path: string) => join(root, path)
  for (const directory of ['shared/inner', 'disk']) mkdirSync(at(directory), { recursive: true })
  const links = {
    'shared/planted': '/etc',
    data: 'disk',
    alias: at('shared'),
    chain: 'shared/planted',
    loop: 'loop',
  }
  for (const [path, target] of Object.entries(links)) symlinkSync(target, at(path))
  const web = {
    id: '1',
    name: 'web',
    taskId: 't',
    nodeId: 'n',
    isRunning: false,
    volumes: [],
    writable: [at('alias'), '/'],
  }
  return { at, containers: [web] }
}
