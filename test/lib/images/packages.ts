// Programs from Debian, conda-forge and Go's modules, without installing them on the machine.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { cachedFile, toolCaches } from '../runner/cache.js'
import { online } from '../runner/sandbox.js'

/**
 * Unpacks packages of the machine's distribution, and the dependencies that the machine lacks. Needs `apt`.
 * @returns the directory in `scratch` that stands for `/`.
 */
export function unpackDebs(packages: readonly string[], scratch: string): string {
  const [archives, root] = [join(scratch, 'archives'), join(scratch, 'root')]
  mkdirSync(join(archives, 'partial'), { recursive: true })
  const settings = [`Dir::Cache::archives=${archives}`, 'Debug::NoLocking=true', 'APT::Sandbox::User=root']
  const flags = ['-qq', '--download-only', '--reinstall', '--no-install-recommends']
  const options = settings.flatMap((one) => ['-o', one])
  execFileSync(...online('apt-get', 'install', ...flags, ...options, ...packages))
  for (const file of readdirSync(archives).filter((name) => name.endsWith('.deb'))) {
    execFileSync('dpkg-deb', ['--extract', join(archives, file), root])
  }
  return root
}

/**
 * The path of a self-contained program from the conda-forge package `name`. Needs `conda`.
 * @param version a prefix, such as `2.40`.
 */
export function condaProgram(name: string, version: string, program = name): string {
  return cachedFile(name, [version], (scratch) => {
    const prefix = join(scratch, 'prefix')
    installConda(prefix, scratch, '--no-deps', `${name}=${version}`)
    return join(prefix, 'bin', program)
  })
}

/** Installs conda-forge packages into `prefix`. Needs `conda`. @param args flags, and packages such as `gitea=1.25`. */
export function installConda(prefix: string, scratch: string, ...args: readonly string[]): void {
  const flags = ['--quiet', '--yes', '--override-channels', '--channel', 'conda-forge']
  const directories = ['--root-prefix', scratch, '--prefix', prefix]
  execFileSync(...online('micromamba', 'create', ...flags, ...directories, ...args))
}

/**
 * The environment in which Go builds the static programs of tests. They do little work, so they get neither inlining nor
 * debug information, which shortens the build. Programs with the same flags share the compiled standard library.
 */
export function goEnvironment(): NodeJS.ProcessEnv {
  const flags = "'-gcflags=all=-l -dwarf=false' -ldflags=-w -buildvcs=false"
  return { ...process.env, ...toolCaches(), CGO_ENABLED: '0', GOFLAGS: flags, GOGC: '400' }
}

/**
 * The path of a static program that Go builds. Needs `go`.
 * @param source a package with its version, such as `example.org/tool@v1.0.0`, or the path of one file.
 */
export function goProgram(name: string, source: string): string {
  const isFile = source.endsWith('.go')
  return cachedFile(name, [isFile ? readFileSync(source, 'utf8') : source], (scratch) => {
    const env = { ...goEnvironment(), GOBIN: scratch }
    execFileSync(...online('go', 'install', source), { cwd: scratch, env })
    return join(scratch, name)
  })
}

/** Like `goProgram`, for a directory with `go.mod`. */
export function goModuleProgram(name: string, directory: string): string {
  const inputs = readdirSync(directory).map((file) => readFileSync(join(directory, file), 'utf8'))
  return cachedFile(name, inputs, (scratch) => {
    const env = goEnvironment()
    const path = join(scratch, name)
    execFileSync(...online('go', 'build', '-o', path), { cwd: directory, env })
    return path
  })
}
