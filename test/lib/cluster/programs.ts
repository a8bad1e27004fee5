import { fileURLToPath } from 'node:url'

/** The programs as users get them, built beside these compiled tests. */
export const skepdPath = fileURLToPath(new URL('../../../bin/skepd.js', import.meta.url))
export const skepPath = fileURLToPath(new URL('../../../bin/skep.js', import.meta.url))

/** The variables with which the runner makes the programs start faster, for tests that give them an environment of their own. */
export const startVariables: NodeJS.ProcessEnv = Object.fromEntries(
  ['SKEP_COMPILE_CACHE', 'NODE_COMPILE_CACHE', 'NODE_OPTIONS'].map((name) => [name, process.env[name]]),
)

/** Gives skepd the settings of the package's launcher. Only the benchmarks set these. */
export const skepdVariables = JSON.parse(
  process.env['SKEP_TEST_SKEPD_VARIABLES'] ?? '{}',
) as NodeJS.ProcessEnv
