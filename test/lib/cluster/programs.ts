import { fileURLToPath } from 'node:url'

/** The programs as users get them, built beside these compiled tests. */
export const skepdPath = fileURLToPath(new URL('../../../bin/skepd.js', import.meta.url))
export const skepPath = fileURLToPath(new URL('../../../bin/skep.js', import.meta.url))

/** Gives skepd the settings of the package's launcher. Only the benchmarks set these. */
export const skepdVariables = JSON.parse(
  process.env['SKEP_TEST_SKEPD_VARIABLES'] ?? '{}',
) as NodeJS.ProcessEnv
