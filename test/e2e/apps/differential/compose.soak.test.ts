import { readFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { parse } from 'yaml'
import { needs } from '../../../lib/needs.js'
import { becomes } from '../scene.js'
import { DifferentialLab } from './lab.js'

interface Step {
  readonly compose?: { readonly services: Readonly<Record<string, object>> }
  readonly files?: Readonly<Record<string, string>>
  readonly sees: readonly (readonly [where: string, script: string, expected: string])[]
}

const { projects } = parse(readFileSync('test/e2e/apps/differential/projects.yaml', 'utf8')) as {
  readonly projects: Readonly<Record<string, Step & { readonly update?: Step }>>
}

/** Services without a `build` run the image `app`, unless they name another. */
function mainFile({ compose }: Step): string {
  const services = Object.entries(compose?.services ?? {}).map(
    ([name, service]) => [name, 'build' in service ? service : { image: 'app', ...service }] as const,
  )
  return JSON.stringify({ ...compose, services: Object.fromEntries(services) })
}

const skip = needs('cli', 'engine', 'nftables', 'conda')

describe(
  'containers observe the same with Docker Compose and on three nodes',
  { skip, concurrency: 3 },
  () => {
    const lab = new DifferentialLab()
    before(() => lab.start())
    after(() => lab.stop())

    for (const [name, project] of Object.entries(projects)) {
      const { update } = project
      const override = update?.compose && { 'compose.override.yaml': JSON.stringify(update.compose) }
      const steps = [
        { ...project, files: { ...project.files, 'compose.yaml': mainFile(project) } },
        ...(update === undefined ? [] : [{ ...update, files: { ...update.files, ...override } }]),
      ]
      test(name, async (t) => {
        for (const runner of lab.runners) {
          await t.test(`${name} with ${runner.name}`, async () => {
            for (const { files, sees } of steps) {
              await runner.up(name, files)
              for (const [where, script, expected] of sees)
                await becomes(() => runner.observe(name, where, script), expected)
            }
            await runner.down(name)
          })
        }
      })
    }
  },
)
