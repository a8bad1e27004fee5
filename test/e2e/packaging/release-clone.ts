import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { copySource } from '../../lib/hosts/copy-source.js'
import { appendRow, ledgerPath, type Row } from '../../lib/soak/ledger.js'

const longTest = 'e2e/backups/long.soak.test.ts'

/** A temporary repository for a release of version 1.2.3. It has one long test, for backups. */
export class ReleaseClone {
  readonly directory = mkdtempSync(join(tmpdir(), 'skep-release-'))
  readonly #env = {
    ...process.env,
    GIT_CONFIG_GLOBAL: '/dev/null',
    PATH: `${this.directory}/build/bin:${process.env['PATH']}`,
  }

  /** @param paths the parts of the project that it gets. */
  constructor(paths: readonly string[]) {
    copySource(this.directory, [...paths, ':!*.test.ts'])
    symlinkSync(resolve('node_modules'), join(this.directory, 'node_modules'))
    this.sh(`git init --quiet; git config user.name Tester; git config user.email tester@example.org
      echo node_modules >>.gitignore; mkdir -p build/bin test/e2e/backups; : >test/${longTest}
      sed -i 's/^  "version": .*/  "version": "1.2.3",/' package.json
      printf '# Changelog\\n\\n## 1.2.3 (2027-01-08)\\n\\nNews.\\n\\n## 1.2.2 (2027-01-01)\\n\\nHistory.\\n' >CHANGELOG.md`)
    this.standIn('gh', `printf '%s\\n' "$@" >build/gh-arguments`)
  }

  sh(script: string): string {
    const options = { cwd: this.directory, env: this.#env, encoding: 'utf8', stdio: 'pipe' } as const
    return execFileSync('sh', ['-ec', script], options)
  }

  /** Replaces a program with a shell script. */
  standIn(program: string, script: string): void {
    writeFileSync(join(this.directory, 'build/bin', program), `#!/bin/sh -e\n${script}\n`, { mode: 0o755 })
  }

  /** Commits all changes, and moves the tag there. */
  commit(): void {
    this.sh('git add --all; git commit --quiet --allow-empty --message change; git tag --force v1.2.3')
  }

  /** Records that the long test has just run on HEAD. */
  record(result: Row['result']): void {
    const commit = this.sh('git rev-parse --short=8 HEAD').trim()
    appendRow({ file: longTest, commit, seed: 7, seconds: 60, result }, join(this.directory, ledgerPath))
  }

  release(...args: string[]): { readonly code: number | null; readonly output: string } {
    const options = { cwd: this.directory, env: this.#env, encoding: 'utf8' } as const
    const { status, stdout, stderr } = spawnSync(
      process.execPath,
      ['packaging/release.mjs', ...args],
      options,
    )
    return { code: status, output: stdout + stderr }
  }

  remove(): void {
    rmSync(this.directory, { recursive: true })
  }
}
