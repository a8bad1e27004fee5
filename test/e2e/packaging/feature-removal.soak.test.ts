// Deletes features from a copy of the project, as src/features/DESIGN.md describes.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'

const names = readdirSync('src/features', { withFileTypes: true }).flatMap((one) =>
  one.isDirectory() ? one.name : [],
)

/** Copies the project without these features, and returns a function that runs a program there. */
function projectWithout(t: TestContext, removed: readonly string[]) {
  const cwd = mkdtempSync(join(tmpdir(), 'skep-removal-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  for (const entry of readdirSync('.').filter((name) => !/^(\.git|dist|build|node_modules)$/.test(name)))
    cpSync(entry, join(cwd, entry), { recursive: true, verbatimSymlinks: true })
  symlinkSync(resolve('node_modules'), join(cwd, 'node_modules'))
  for (const name of removed)
    for (const tree of ['src', 'test/unit']) rmSync(join(cwd, tree, 'features', name), { recursive: true })
  const list = join(cwd, 'src/features/index.ts')
  const lines = readFileSync(list, 'utf8').split('\n')
  writeFileSync(list, lines.filter((line) => !removed.some((name) => line.includes(`./${name}/`))).join('\n'))
  writeFileSync(
    join(cwd, 'tsconfig.src.json'),
    JSON.stringify({ extends: './tsconfig.json', include: ['src'] }),
  )
  // The inner runner must not take itself for a test, nor play the many seeds of a long test.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(NODE_TEST_CONTEXT$|SKEP_SIM_)/.test(name)),
  )
  return async (program: string, ...args: readonly string[]) => {
    const child = spawn(program, args, { cwd, env })
    const [stdout, stderr, [status]] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'exit'),
    ])
    assert.equal(status, 0, stdout.slice(-20_000) + stderr)
    return stdout
  }
}

for (const name of names) {
  test(`the rest compiles without ${name}`, async (t) => {
    const run = projectWithout(t, [name])
    // Each further thread would check the shared types again.
    await run('node_modules/.bin/tsc', '-p', 'tsconfig.src.json', '--noEmit', '--singleThreaded')
  })
}

// The core's tests import no feature (unit/architecture), so one run without any of them stands for all.
test("the core's unit tests pass without any feature", async (t) => {
  // These describe or simulate the whole product.
  const needsAll =
    /^(features|schema|documents|architecture|own-texts|flushes|sockets|lib\/tiers|node\/life-cycle)\b/
  const parts = readdirSync('test/unit', { recursive: true, encoding: 'utf8' }).filter(
    (name) => name.endsWith('.test.ts') && !needsAll.test(name),
  )
  const run = projectWithout(t, names)
  // Some tests need the programs, which a runner inside the sandbox does not build.
  await run(process.execPath, 'scripts/compile.mjs')
  await run(process.execPath, 'scripts/compile.mjs', '--tests')
  const output = await run(process.execPath, 'scripts/test.mjs', ...parts.map((name) => `unit/${name}`))
  t.diagnostic(output.trimEnd().split('\n').at(-1) ?? '')
})
