import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { skepdPath } from '../lib/cluster/programs.js'

const managerCode =
  /^src\/(cli|compose|deploy|manager|raft|store|features\/\w+\/(manager|cli|gateway))\/|^node_modules\/(@fastify\/swagger|@simplewebauthn|yaml|prom-client)/

/** Small pure functions that routes and calls share with the managers. */
const shared = [
  /^src\/deploy\/translator-script\./,
  /^src\/manager\/allocator\/address-use\./,
  /^src\/manager\/control\/(lookup|volume-moves|stack-history)\./,
  /^src\/manager\/dispatcher\/(assignment-set|volume-assignment|networks\/rows)\./,
  /^src\/manager\/events\/(event|event-log)\./,
  /^src\/manager\/forwarding-control\./,
  /^src\/manager\/orchestrator\/(status\/|(completion|crashes|node|slot|spec|restart-policy|dirty)\.)/,
  /^src\/manager\/orchestrator\/dependencies\/related\./,
  /^src\/manager\/releases\/(deployed|in-use|revisions)\./,
  /^src\/manager\/problems\/problem\./,
  /^src\/raft\/transport\/connection\./,
  /^src\/manager\/policy\/(cluster-volumes|completion|local-images|node-argument|placement|service-size|stop-task)\./,
  /^src\/manager\/policy\/(bucket-witness|current-task|deployments|equal|same-spec|publish-options)\./,
  /^src\/manager\/policy\/(variables|keep-variables|spec-texts|object-names|hidden-values|stored-values)\./,
  // Stored variables refer to each other in Compose's syntax.
  /^src\/compose\/(stored-variables|interpolate|size|tree|ports)\./,
  /^src\/manager\/deployments\/service-verdict\./,
  /^src\/store\/index-keys\./,
  /^src\/manager\/data\/(anonymous|anonymous-databases|copies|kept-volumes|last-backup|leases|mirrors|mounts|moves|needed-volumes)\./,
  /^src\/manager\/data\/(leftovers|mounting-services)\./,
  /^src\/features\/backups\/manager\/(plans|history|live-databases)\./,
]

const directory = dirname(skepdPath)
/** Every skepd loads these parts of the features at once. */
const workerParts = ['worker', 'routes']
const managerParts = [...workerParts, 'manager-code', 'manager']

/** Returns the files that skepd loads with these parts, including their static imports. */
function filesOf(parts: readonly string[]): readonly string[] {
  const names = readdirSync(directory).filter((name) => parts.includes(name.replace(/-\w{8}\.js$/, '')))
  const files = new Set([skepdPath, ...names.map((name) => join(directory, name))])
  for (const file of files) {
    const imports = readFileSync(file, 'utf8').matchAll(/(?:from|import)\s*"(\.\/[^"]+)"/g)
    for (const [, name = ''] of imports) files.add(join(dirname(file), name.replaceAll('\\\n', '')))
  }
  return [...files]
}

function sourcesOf(files: readonly string[]): readonly string[] {
  return files
    .flatMap((file) => (JSON.parse(readFileSync(`${file}.map`, 'utf8')) as { sources: string[] }).sources)
    .map((source) => source.replace(/^.*?(?=(src|node_modules)\/)/, ''))
}

test('skepd starts without the code of a manager', () => {
  const sources = sourcesOf(filesOf(workerParts))
  assert.ok(sources.includes('src/worker/agent/agent.ts') && sources.includes('src/model/errors.ts'))
  const loaded = sources.filter((path) => managerCode.test(path) && !shared.some((rule) => rule.test(path)))
  assert.deepEqual(loaded, [], 'import these through src/node/manager/manager-code.ts, or with import()')
})

test('a manager starts from few files, because each one costs milliseconds', () => {
  const files = filesOf(managerParts)
  assert.ok(sourcesOf(files).includes('src/manager/manager.ts'))
  assert.ok(files.length <= 100, `${files.length} files: see keepLoadedCodeTogether in scripts/bundle.mjs`)
})
