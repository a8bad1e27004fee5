// Decides which long tests a change calls for. The gate runs on each change, and covers what lies between the areas.

interface Area {
  /** The starts of paths. If several areas match a path, the longest start wins. */
  readonly code: readonly string[]
  /** The starts of its long tests outside `e2e/NAME`, relative to `test`. */
  readonly tests?: readonly string[]
}

/** By the name of their directory in `test/e2e`. */
export const areas: Readonly<Record<string, Area>> = {
  access: {
    code: ['src/manager/access/', 'src/manager/deployer-rules/', 'src/routes/access/', 'src/cli/users/'],
    tests: ['e2e/attacks/users', 'sim/cluster/users'],
  },
  agent: { code: ['src/worker/', 'src/manager/dispatcher/'], tests: ['sim/dispatch/', 'e2e/apps/'] },
  api: {
    code: ['src/routes/', 'src/daemon/', 'src/manager/control/', 'openapi/'],
    tests: ['conformance/docker-20', 'conformance/recordings', 'e2e/attacks/api'],
  },
  backups: { code: ['src/features/backups/'], tests: ['sim/cluster/backups'] },
  cli: { code: ['src/cli', 'src/client/', 'bin/'], tests: ['e2e/docs/tutorial.', 'conformance/commands/'] },
  cluster: {
    code: ['src/'],
    tests: [
      'sim/cluster/',
      'sim/raft/',
      'unit/wire/',
      'contract/damaged',
      'contract/flushes/',
      'e2e/attacks/',
    ],
  },
  csi: { code: ['src/features/csi/'], tests: ['sim/cluster/cluster-volumes'] },
  dashboard: { code: ['dashboard/', 'src/routes/ui/', 'src/cli/ui/'] },
  data: {
    code: ['data', 'transfer'].flatMap((name) => [`src/manager/${name}/`, `src/worker/${name}/`]),
    tests: ['sim/orchestrator/local-data'],
  },
  deploy: {
    code: ['src/compose/', 'src/deploy/', 'src/cli/compose/', 'src/cli/deploy/', 'src/manager/deployments/'],
    tests: [
      'conformance/loader',
      'conformance/models/',
      'conformance/outcomes/compose',
      'e2e/apps/differential/',
    ],
  },
  discovery: {
    code: ['src/features/discovery/'],
    tests: ['e2e/attacks/discovery', 'e2e/apps/socket-readers'],
  },
  engine: {
    code: ['src/worker/engine/', 'src/worker/executor/'],
    tests: ['contract/attach', 'contract/dockerd'],
  },
  hosts: { code: ['src/cli/host/'], tests: ['e2e/docs/'] },
  https: {
    code: ['src/features/https/', 'src/model/images/system-images.ts'],
    tests: ['sim/cluster/https', 'sim/cluster/canary', 'e2e/attacks/challenges'],
  },
  images: { code: ['src/features/images/'] },
  migrate: { code: ['src/migrate/', 'src/cli/migrate/'] },
  network: {
    code: [
      'src/worker/dataplane/',
      'src/worker/doctor/',
      'src/manager/allocator/',
      'src/manager/dispatcher/networks/',
    ],
    tests: [
      'unit/manager/allocator/',
      'unit/manager/dispatcher/networks/',
      'e2e/attacks/data-plane',
      'contract/half-closed',
      'e2e/docs/tutorial-encryption',
    ],
  },
  orchestrator: {
    code: ['src/manager/orchestrator/', 'src/manager/scheduler/', 'src/manager/policy/'],
    tests: [
      'sim/orchestrator/',
      'sim/releases/',
      'sim/cluster/cluster.',
      'unit/manager/scheduler/',
      'conformance/outcomes/swarm',
    ],
  },
  packaging: { code: ['packaging/', 'scripts/bundle.mjs', 'src/systemd/', 'Dockerfile'] },
  usage: { code: ['src/features/usage/'] },
}

const starts = Object.entries(areas)
  .flatMap(([name, { code, tests = [] }]) =>
    code.map((start) => ({ start, tests: [`e2e/${name}/`, ...tests] })),
  )
  .sort((a, b) => b.start.length - a.start.length)

/**
 * Whether a long test must run again after a change. A changed helper or page leaves the product as it was tested.
 * @param path the changed file, relative to the project's root.
 * @param file the test, relative to `test`.
 */
export function concerns(path: string, file: string): boolean {
  // Each area runs on the npm packages.
  if (path === 'package-lock.json' || path === `test/${file}`) return true
  if (path.endsWith('.md')) return false
  const tests = starts.find(({ start }) => path.startsWith(start))?.tests ?? []
  return tests.some((start) => file.startsWith(start))
}
