import assert from 'node:assert/strict'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'node:test'

/**
 * The layers of ARCHITECTURE.md, lowest first. A unit is a directory below `src`, without the directories that are
 * units themselves. It imports only from lower layers and from itself.
 */
const layers: readonly (readonly string[])[] = [
  ['env'],
  ['model'],
  ['client'],
  ['wire', 'raft', 'store', 'ca', 'worker/engine', 'worker/dataplane', 'compose', 'systemd'],
  ['manager/loop', 'manager/policy'],
  ['manager/releases'],
  ['manager/data', 'manager/deployer-rules'],
  [
    ...['events', 'orchestrator', 'allocator', 'scheduler', 'dispatcher', 'transfer'].map(
      (name) => `manager/${name}`,
    ),
    ...['executor', 'doctor', 'transfer'].map((name) => `worker/${name}`),
  ],
  ['worker/data'],
  ['worker/agent', 'manager'],
  ['node'],
  ['routes'],
  ['migrate', 'deploy'],
  ['cli', 'daemon/metrics'],
  ['daemon'],
  ['features'],
  ['main.ts', 'cli-main.ts'],
]

/** Lower layers that a directory must still not import. Managers and workers meet only in `wire` and `node`. */
const forbidden: Readonly<Record<string, readonly string[]>> = {
  manager: ['worker', 'cli'],
  worker: ['manager', 'store', 'raft', 'cli'],
  node: ['cli'],
  routes: ['cli'],
  raft: ['model'],
  model: ['env/db'],
  'worker/dataplane': ['env/db'],
  'worker/executor': ['ca', 'wire'],
}

const root = findRoot(dirname(fileURLToPath(import.meta.url)))
const src = join(root, 'src')

function findRoot(start: string): string {
  let at = start
  while (!readdirSync(at).includes('package.json')) at = dirname(at)
  return at
}

const isIn = (directory: string, path: string) => path === directory || path.startsWith(`${directory}/`)

/** The innermost unit that contains the file. */
function unitOf(file: string): string | undefined {
  const units = layers.flat().filter((unit) => isIn(unit, relative(src, file)))
  return units.sort((a, b) => b.length - a.length)[0]
}

function imports(file: string): string[] {
  const text = readFileSync(file, 'utf8')
  return [...text.matchAll(/(?:from|import\()\s*'(\.[^']+)'/g)].map(([, path]) =>
    resolve(dirname(file), path ?? '').replace(/\.js$/, '.ts'),
  )
}

function sources(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.(tsx?|mjs)$/.test(file))
    .map((file) => join(directory, file))
}

const files = sources(src)

test('a directory imports only from lower layers', () => {
  const layerOf = (unit: string) => layers.findIndex((units) => units.includes(unit))
  const wrong = files.flatMap((file) => {
    const unit = unitOf(file)
    if (unit === undefined) return `${relative(root, file)} is in no layer`
    const banned = Object.entries(forbidden).flatMap(([directory, others]) =>
      isIn(directory, unit) ? others : [],
    )
    return imports(file)
      .filter((target) => {
        const other = unitOf(target) ?? ''
        const isBanned = banned.some((directory) => isIn(directory, relative(src, target)))
        return other !== unit && (layerOf(other) >= layerOf(unit) || isBanned)
      })
      .map((target) => `${relative(root, file)} imports ${relative(root, target)}`)
  })
  assert.deepEqual(wrong, [])
  assert.ok(files.length > 20, 'the sources were found')
})

/** Lists the imports of `from` that `isWrong` refuses. It gets paths from the project's root. */
function wrongImports(from: readonly string[], isWrong: (file: string, target: string) => boolean): string[] {
  return from.flatMap((file) =>
    imports(file)
      .filter((target) => isWrong(relative(root, file), relative(root, target)))
      .map((target) => `${relative(root, file)} imports ${relative(root, target)}`),
  )
}

const featureOf = (path: string) => /^(?:src|test\/unit)\/features\/(\w+)\//.exec(path)?.[1]

/** The features that a feature builds on. */
const foundations = new Map([['team', 'backups']])
const mayImport = (file: string, target: string) =>
  [undefined, featureOf(file), foundations.get(featureOf(file) ?? '')].includes(featureOf(target))

test('the core imports no feature, and a feature only those that it builds on', () => {
  const isWrong = (file: string, target: string) =>
    !mayImport(file, target) && file !== 'src/features/index.ts'
  assert.deepEqual(wrongImports(files, isWrong), [])
})

test("each feature's design lists existing files of the core", () => {
  for (const name of new Set(files.flatMap((file) => featureOf(relative(root, file)) ?? []))) {
    const design = readFileSync(join(src, 'features', name, 'DESIGN.md'), 'utf8')
    const paths =
      design.split('## What stays in the core')[1]?.match(/(?<=`)\w+\/[^`]+/g) ?? assert.fail(name)
    assert.deepEqual(
      paths.filter((path) => !existsSync(join(src, path))),
      [],
      name,
    )
  }
})

test("a feature's parts on the manager and on the worker do not import each other, nor the other half of the core", () => {
  const halfOf = (path: string) => /^src\/(?:features\/\w+\/)?(manager|worker)\//.exec(path)?.[1]
  const isWrong = (file: string, target: string) =>
    halfOf(file) !== undefined && ![undefined, halfOf(file)].includes(halfOf(target))
  assert.deepEqual(wrongImports(files, isWrong), [])
})

test("the core's unit tests use no feature, and those of a feature use no other", () => {
  // These describe the whole product.
  const mayUseAll = /^test\/unit\/(features\/[^/]+$|schema\/|documents\.)/
  const isWrong = (file: string, target: string) =>
    !mayUseAll.test(file) &&
    /^(src|test\/unit|test\/lib)\/features\b/.test(target) &&
    (featureOf(file) === undefined || featureOf(file) !== featureOf(target))
  assert.deepEqual(wrongImports(sources(join(root, 'test/unit')), isWrong), [])
})

/**
 * Splits a path into its entries. The model's subjects refer to each other, as a volume does to its node, so each of
 * their files is an entry of its own.
 */
function splitEntries(file: string): readonly string[] {
  const path = relative(src, file)
  const isInSubject = /^model\/(?!objects\/|spec\/|labels\/|go-template\/)/.test(path)
  return isInSubject ? ['model', path.slice('model/'.length)] : path.split('/')
}

test('no files or directories import each other in a cycle, not even for types', () => {
  // An import is an edge between the two entries of the closest common directory.
  const edges = new Map<string, Set<string>>()
  for (const file of files) {
    for (const target of imports(file)) {
      const from = splitEntries(file)
      const to = splitEntries(target)
      const depth = from.findIndex((name, at) => name !== to[at]) + 1
      const entry = from.slice(0, depth).join('/')
      edges.set(entry, (edges.get(entry) ?? new Set()).add(to.slice(0, depth).join('/')))
    }
  }
  const checked = new Set<string>()
  const visit = (entry: string, path: readonly string[]): void => {
    assert.ok(!path.includes(entry), `cycle: ${[...path.slice(path.indexOf(entry)), entry].join(' → ')}`)
    if (checked.has(entry)) return
    for (const next of edges.get(entry) ?? []) visit(next, [...path, entry])
    checked.add(entry)
  }
  for (const entry of edges.keys()) visit(entry, [])
})

test('a function, class or constant is exported only if another file uses it', () => {
  const texts = new Map(
    ['src', 'test', 'bench', 'dashboard/src', 'scripts', 'packaging']
      .flatMap((directory) => sources(join(root, directory)))
      .map((file) => [file, readFileSync(file, 'utf8')]),
  )
  const users = new Map<string, number>()
  for (const text of texts.values()) {
    for (const word of new Set(text.match(/\w+/g))) users.set(word, (users.get(word) ?? 0) + 1)
  }
  const unused = [...texts].flatMap(([file, text]) =>
    [...text.matchAll(/^export (?:async )?(?:function\*?|class|const) (\w+)/gm)]
      .map(([, name = '']) => name)
      // Schemas may be exported without users, because they document their directory's types.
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
    // As in swarmkit, `Node` is both the running node and its object in the store.
    ['Node'],
  )
})

test('only the module for releases knows where they are stored', () => {
  const fields = [
    /\b(slotReleases|previousSpec(Version)?|previousRegistryAuth|earlierEndpoints)\b/,
    /(?<!getReleases\(\w+\)|live|\.\.)\.good\b|\{[\w, ]*\bgood\b[\w, ]*\}(: Service\b| = service\b)/,
    /\b(view|tx)\.revisions\b|\btx\.\w+\('revisions'/,
    /(\b(deployment|good|lastGood)|(Deployment|Attempted)(\(.*)?\))\??\.services\b/,
    /\{ services\b[^}]*\}(: (Deployment|Attempted)\b| = (deployment$|find\w*Deployment))/m,
  ]
  const mayKnow = [
    'model/services/releases.ts',
    'manager/releases',
    // These define or convert the stored format, of Skep or of Docker.
    'model/objects',
    'model/old-formats',
    'migrate/docker-state',
    'migrate/plan/services.ts',
    // These store a stack's history, and hide the tables of other stacks from a deployer.
    'manager/control/stack-history.ts',
    'manager/access/restricted-view.ts',
  ]
  const found = files
    .filter((file) => !mayKnow.some((path) => isIn(path, relative(src, file))))
    .filter((file) => fields.some((field) => field.test(readFileSync(file, 'utf8'))))
  assert.deepEqual(found, [])
})

test('the core asks general facts about a replica, and never whether it is a standby', () => {
  const mayKnow = [
    'features',
    // These define, convert or protect the stored formats and the API's.
    'model/objects.ts',
    'model/objects/standby.ts',
    'model/objects/tables.ts',
    'model/services/standby.ts',
    'model/labels/table.ts',
    'model/cluster/cluster-version.ts',
    'model/old-formats',
    'store/schema.ts',
    'routes/schema',
    'manager/access/changes.ts',
    'manager/access/restricted-view.ts',
    'manager/deployer-rules/label-rules.ts',
    // The DNS monitor has a standby of its own.
    'worker/dataplane/dns',
  ]
  // These pass on what the feature says in the status, or show it.
  const mayShow = [
    'manager/problems/problem.ts',
    'routes/status.ts',
    'cli/status',
    'cli/exec/container.ts',
    'cli/host/patch-outages.ts',
  ]
  const asks = /standbyPairs|(has|is)Standby|skep\.standby|standbyLabel/
  const found = files
    .map((file) => relative(src, file))
    .filter((file) => !mayKnow.some((path) => isIn(path, file)))
    .filter((file) => {
      const banned = mayShow.some((path) => isIn(path, file)) ? asks : /standby|primarySlot|databaseRole/i
      return banned.test(readFileSync(join(src, file), 'utf8'))
    })
  assert.deepEqual(found, [])
})

test('the functions about releases, updates and deployments have distinct names', () => {
  const isOfSubject =
    /^(model\/services|manager\/(releases|policy|orchestrator|deployments|control\/services))\//
  const names = files
    .filter((file) => isOfSubject.test(relative(src, file)))
    .flatMap(
      (file) =>
        readFileSync(file, 'utf8').match(
          /(?<=^(?:export )?(?:function|const) )[a-z]+[A-Z]\w*(?=[(<]| = \()/gm,
        ) ?? [],
    )
  assert.deepEqual(
    names.filter((name, at) => names.indexOf(name) < at),
    [],
  )
})

test('only SerialQueue builds promise chains', () => {
  // In a hand-written promise chain, one failure keeps all later tasks from running.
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

test('only these parts of skep write around the escaping of its output', () => {
  const waysAround =
    /\b(unescaped|escapeOutput|exactJson|writeExactly)\(|\bstdio:.*('inherit'|process\.std|\b[12]\b)|\b(fork|destination|_rawDebug)\(|\bstd(out|err)\.(fd|_write|end)\b|\b(write|writeFile|appendFile)(Sync)?\([12],|\bfd: [12]\b|\/dev\/(std|tty|fd\/)|'node:tty'/
  const found = files
    .map((file) => relative(src, file))
    .filter((file) => /^(cli|features\/\w+\/cli\/)/.test(file))
    .filter((file) => waysAround.test(readFileSync(join(src, file), 'utf8')))
  assert.deepEqual(found.sort(), [
    'cli-main.ts',
    'cli/ask.ts', // The user edits an answer.
    'cli/compose/stored-variables.ts', // Values go into specs. `skep env ls` escapes each cell.
    'cli/deploy/builder.ts', // `docker build` shows the user's own build.
    'cli/exec/docker.ts', // `docker cp` and `docker stats` get the terminal.
    'cli/exec/relay.ts', // A command in a container gets the terminal.
    'cli/exec/session.ts', // The same.
    'cli/output.ts',
    'cli/run/attachment.ts', // A one-off task gets the terminal.
    'cli/run/log-printer.ts', // A job's log is the command's result.
    'cli/users/create.ts', // Certificates go to files.
    'client/daemon-client.ts',
    'client/ssh.ts', // `ssh` asks for passwords.
  ])
})
