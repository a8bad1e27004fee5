import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { test } from 'node:test'
import { userPages } from '../lib/clients/page-commands.js'
import { composePage, composePagePath } from './schema/compose-page.js'
import { pagesWithBlocks } from './schema/generated-blocks.js'
import { settingsPage, settingsPaths } from './schema/settings-page.js'

const pages = [
  'README.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'bench/README.md',
  'dashboard/DESIGN.md',
  'examples/sdk/README.md',
  'packaging/README.md',
  ...filesIn('test', '.md'),
  ...filesIn('docs', '.md'),
  ...filesIn('src', '.md'),
]

function filesIn(directory: string, ending: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => join(directory, name))
}

/** The anchors that GitHub gives to the headings of a page. */
function anchorsOf(page: string): readonly string[] {
  return [...readFileSync(page, 'utf8').matchAll(/^#+ (.*)$/gm)].map(([, title = '']) =>
    title
      .toLowerCase()
      .replace(/[^\w\- ]/g, '')
      .replaceAll(' ', '-'),
  )
}

test('every link in the documentation has a valid target', () => {
  const broken = pages.flatMap((page) =>
    [...readFileSync(page, 'utf8').matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)/g)]
      .filter(([, path = '', anchor]) => {
        const target = path === '' ? page : join(dirname(page), path)
        return !existsSync(target) || (anchor !== undefined && !anchorsOf(target).includes(anchor))
      })
      .map(([link]) => `${page}: ${link}`),
  )
  assert.deepEqual(broken, [])
})

test('messages and comments name only pages and sections that exist', () => {
  const broken = [...filesIn('src', '.ts'), 'examples/monitoring/alerts.yml'].flatMap((path) =>
    [...readFileSync(path, 'utf8').matchAll(/(?:"([^"\n]+)" in )?\b(docs\/[\w/-]+\.md)/g)]
      .filter(
        ([, title, page = '']) =>
          !existsSync(page) || (title !== undefined && !readFileSync(page, 'utf8').includes(`# ${title}\n`)),
      )
      .map(([mention]) => `${path}: ${mention}`),
  )
  assert.deepEqual(broken, [])
})

test('the guides are short enough to finish', () => {
  const guides = userPages().filter((page) => dirname(page) === 'docs')
  const words = guides.flatMap((page) => readFileSync(page, 'utf8').split(/\s+/)).length
  assert.ok(words <= 20_000, `the guides have ${words} words: leave special cases out`)
})

test('the documentation names only source files that exist', () => {
  const missing = pages.flatMap((page) =>
    (readFileSync(page, 'utf8').match(/(?<=`)(src|test)\/[a-z\d/.-]+\.ts(?=`)/g) ?? []).filter(
      (path) => !existsSync(path),
    ),
  )
  assert.deepEqual(missing, [])
})

test('the documentation names only npm scripts and tests that exist', () => {
  const { scripts } = JSON.parse(readFileSync('package.json', 'utf8')) as { scripts: object }
  const tests = filesIn('test', '.test.ts')
  const unknown = (pattern: RegExp, isKnown: (name: string) => boolean) =>
    pages.flatMap((page) => readFileSync(page, 'utf8').match(pattern) ?? []).filter((name) => !isKnown(name))
  assert.deepEqual(
    unknown(/(?<=npm run )\w[\w:]*/g, (name) => name in scripts),
    [],
  )
  assert.deepEqual(
    unknown(/(?<=scripts\/test\.mjs (?:[\w./-]+ )*)[a-z][\w./-]+/g, (part) =>
      tests.some((path) => path.includes(part)),
    ),
    [],
  )
})

test('docs/README.md lists every page for users', () => {
  const index = readFileSync('docs/README.md', 'utf8')
  const missing = userPages().filter((page) => !index.includes(`(${relative('docs', page)}`))
  assert.deepEqual(missing, ['docs/README.md'])
})

test('the documentation follows the tables of Compose keys and limits', () => {
  for (const { path, text } of pagesWithBlocks())
    assert.equal(readFileSync(path, 'utf8'), text, 'run `npm run schema`')
})

test('the directory that the README puts on the PATH has skep', () => {
  assert.match(readFileSync('README.md', 'utf8'), /PATH="\$PWD\/bin:\$PATH"/)
  assert.match(execFileSync('bin/skep', ['--help'], { encoding: 'utf8' }), /^Usage: +skep /m)
})

test('the documentation follows the table of labels', () => {
  for (const path of settingsPaths)
    assert.equal(readFileSync(path, 'utf8'), settingsPage(path), 'run `npm run schema`')
})

test("the documentation follows the table of Compose's words", () => {
  assert.equal(readFileSync(composePagePath, 'utf8'), composePage(), 'run `npm run schema`')
})

test('the program prints the messages in docs/reference/troubleshooting.md', () => {
  // The Docker CLI, Podman and dockerd print these.
  const ofOthers = [
    'Cannot connect to the Docker daemon',
    'setting rlimit type 7: operation not permitted',
    'tls: no application protocol',
  ]
  const source = filesIn('src', '.ts')
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n')
  const page = readFileSync('docs/reference/troubleshooting.md', 'utf8')
  const messages = [...page.matchAll(/^### `(.*)`$/gm)].map(([, message = '']) => message)
  const unknown = messages.filter(
    (message) =>
      !ofOthers.includes(message) && !message.split('…').every((part) => source.includes(part.trim())),
  )
  assert.deepEqual(unknown, [])
  assert.ok(messages.length > 15)
})

test('design notes name only files and identifiers that exist', () => {
  const files = [...filesIn('src', '.ts'), ...filesIn('test', '.ts')]
  const source = files.map((path) => readFileSync(path, 'utf8')).join('\n')
  const unknown = [...filesIn('src', 'DESIGN.md'), 'ARCHITECTURE.md'].flatMap((page) =>
    [...readFileSync(page, 'utf8').matchAll(/`#?([\w./-]+)`/g)]
      .map(([, name = '']) => name)
      .filter((name) => {
        if (name.endsWith('.ts')) return !files.some((path) => `/${path}`.endsWith(`/${name}`))
        return /^[a-z]+[A-Z]\w+$|^[A-Z_]{8,}$/.test(name) && !source.includes(name)
      })
      .map((name) => `${page}: ${name}`),
  )
  assert.deepEqual(unknown, [])
})

test('CONTRIBUTING.md gives a reason for each npm package', () => {
  const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Record<string, object>
  const names = Object.keys({ ...manifest['dependencies'], ...manifest['devDependencies'] })
  const explained =
    readFileSync('CONTRIBUTING.md', 'utf8')
      .match(/^\| `[^|]+/gm)
      ?.join() ?? ''
  assert.deepEqual(
    names.filter((name) => !name.startsWith('@types/') && !explained.includes(`\`${name}\``)),
    [],
  )
})
