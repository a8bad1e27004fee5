import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'node:test'

/**
 * The layers of ARCHITECTURE.md. A folder imports only from lower layers and from itself; what it may
 * import of its own layer, if anything, is named.
 */
const layers: readonly Readonly<Record<string, readonly string[]>>[] = [
  { env: [] },
  { model: [], db: [] },
  { compose: [], wire: [], raft: [], store: [], ca: [], engine: [], dataplane: [] },
  {
    control: [],
    events: [],
    orchestrator: [],
    allocator: [],
    scheduler: [],
    dispatcher: [],
    executor: [],
    doctor: [],
    transfer: [],
  },
  { agent: [], manager: [] },
  { node: [] },
  { routes: [] },
  { cli: [], metrics: [], 'app.ts': [] },
  { daemon: [] },
  { 'main.ts': [] },
]

/** Lower layers that a folder must not see all the same. */
const forbidden: Readonly<Record<string, readonly string[]>> = {
  agent: ['store', 'raft', 'control', 'dispatcher', 'orchestrator', 'allocator', 'scheduler'],
  model: [],
  raft: ['model'],
  executor: ['store', 'raft', 'ca', 'wire'],
  dataplane: ['db'],
  // The network of a node is the node's own matter.
  control: ['dataplane'],
  orchestrator: ['dataplane'],
  allocator: ['dataplane'],
  scheduler: ['dataplane'],
  dispatcher: ['dataplane'],
  manager: ['dataplane'],
}

const root = findRoot(dirname(fileURLToPath(import.meta.url)))
const src = join(root, 'src')

function findRoot(start: string): string {
  let at = start
  while (!readdirSync(at).includes('package.json')) at = dirname(at)
  return at
}

/** The unit of the layering that a file belongs to: its top folder, or itself. */
function unitOf(file: string): string {
  return relative(src, file).split('/')[0] ?? ''
}

function imports(file: string): string[] {
  const text = readFileSync(file, 'utf8')
  return [...text.matchAll(/(?:from|import\()\s*'(\.[^']+)'/g)].map(([, path]) =>
    resolve(dirname(file), path ?? ''),
  )
}

function sources(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.(tsx?|mjs)$/.test(file))
    .map((file) => join(folder, file))
}

const files = sources(src)

test('a folder imports only from lower layers', () => {
  const layerOf = new Map(layers.flatMap((units, layer) => Object.keys(units).map((unit) => [unit, layer])))
  const wrong: string[] = []
  for (const file of files) {
    const unit = unitOf(file)
    const layer = layerOf.get(unit)
    if (layer === undefined) {
      wrong.push(`${relative(root, file)}: src/${unit} stands in no layer`)
      continue
    }
    for (const target of imports(file)) {
      const targetUnit = unitOf(target.replace(/\.js$/, '.ts'))
      const targetLayer = layerOf.get(targetUnit)
      const allowed =
        targetUnit === unit ||
        (targetLayer !== undefined && targetLayer < layer && !(forbidden[unit] ?? []).includes(targetUnit)) ||
        (layers[layer]?.[unit] ?? []).includes(targetUnit)
      if (!allowed) wrong.push(`${relative(root, file)} imports src/${targetUnit}`)
    }
  }
  assert.deepEqual(wrong, [])
  assert.ok(files.length > 20, 'the sources were found')
})

test('a function, class or constant is exported only if another file uses it', () => {
  const texts = new Map(
    ['src', 'test', 'dashboard/src', 'scripts', 'packaging']
      .flatMap((folder) => sources(join(root, folder)))
      .map((file) => [file, readFileSync(file, 'utf8')]),
  )
  const users = new Map<string, number>()
  for (const text of texts.values()) {
    for (const word of new Set(text.match(/\w+/g))) users.set(word, (users.get(word) ?? 0) + 1)
  }
  const unused = [...texts].flatMap(([file, text]) =>
    [...text.matchAll(/^export (?:async )?(?:function\*?|class|const) (\w+)/gm)]
      .map(([, name = '']) => name)
      // Schemas are the vocabulary of their folder.
      .filter((name) => users.get(name) === 1 && !name.endsWith('Schema'))
      .map((name) => `${relative(root, file)}: ${name}`),
  )
  assert.deepEqual(unused, [])
})

test('the name of an exported type or class has one meaning', () => {
  const names = files.flatMap(
    (file) => readFileSync(file, 'utf8').match(/(?<=^export (?:interface|type|class) )\w+/gm) ?? [],
  )
  assert.deepEqual(
    names.filter((name, at) => names.indexOf(name) < at),
    [],
  )
})

test('promise chains are made only by SerialQueue', () => {
  // In a chain of promises made by hand, one that fails keeps all later ones from running.
  const chains = files.flatMap((file) => {
    const text = readFileSync(file, 'utf8')
    return [...text.matchAll(/(#\w+): Promise<\w+> = Promise\.resolve\(\)/g)]
      .filter(([, name = '']) => new RegExp(`this\\.${name}\\s*\\.then\\(`).test(text))
      .map(([, name]) => `${relative(src, file)} ${name}`)
  })
  assert.deepEqual(chains, ['env/serial-queue.ts #last'])
})

test('signals are combined only by anySignal, because AbortSignal.any leaks', () => {
  const users = files.filter((file) => readFileSync(file, 'utf8').includes('AbortSignal.any('))
  assert.deepEqual(users, [])
})
