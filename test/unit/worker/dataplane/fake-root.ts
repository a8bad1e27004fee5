import fs from 'node:fs'
import promises from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'

const kernelFiles = /^\/(run\/(docker\/)?netns|run\/firewalld|proc\/(sys|thread-self\/net|net)|dev\/net)\b/

/**
 * Redirects the files of namespaces, sysctls and devices to an empty directory, until the test ends. A file with the
 * text `namespace` counts as a mounted namespace.
 */
export function fakeRoot(t: TestContext) {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'skep-root-')))
  const redirect = <T extends object>(module: T, names: readonly (keyof T & string)[]) => {
    for (const name of names) {
      const real = module[name] as (...args: unknown[]) => unknown
      const redirected = (path: unknown, ...rest: unknown[]) =>
        real(typeof path === 'string' && kernelFiles.test(path) ? root + path : path, ...rest)
      Reflect.set(module, name, redirected)
      t.after(() => Reflect.set(module, name, real))
    }
  }
  redirect(fs, ['openSync', 'existsSync', 'readFileSync', 'statSync', 'readdirSync'])
  redirect(promises, ['open', 'rm', 'access'])
  const statfs = t.mock.method(fs, 'statfsSync', (path: string) => ({
    type: fs.readFileSync(path, 'utf8') === 'namespace' ? 0x6e736673 : 0,
  }))
  syncBuiltinESMExports()
  t.after(() => {
    statfs.mock.restore()
    syncBuiltinESMExports()
    fs.rmSync(root, { recursive: true })
  })
  return {
    write(path: string, text = '') {
      fs.mkdirSync(dirname(root + path), { recursive: true })
      fs.writeFileSync(root + path, text)
    },
    read: (path: string) => fs.readFileSync(root + path, 'utf8'),
    link: (from: string, to: string) => fs.linkSync(root + from, root + to),
    move: (from: string, to: string) => fs.renameSync(root + from, root + to),
    remove: (path: string) => fs.rmSync(root + path, { recursive: true }),
    /** Returns the redirected files that this process has open. */
    openFiles: () => openFiles().flatMap((path) => path.split(root)[1] ?? []),
  }
}

/** Returns the paths of all files that this process has open. */
export function openFiles(): readonly string[] {
  return fs.readdirSync('/proc/self/fd').flatMap((fd) => {
    try {
      return fs.readlinkSync(`/proc/self/fd/${fd}`)
    } catch {
      // The descriptor of the listing itself is already closed.
      return []
    }
  })
}
