// A few lines can stand for a billion values. Each such project is refused with the name of a limit.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toStack } from '../../../../src/compose/stack/stack.js'
import { formatLimit, limits } from '../../../../src/model/limits.js'
import { largeProjects, oversizedProjects, type ProjectTexts } from '../../../lib/compose/large-projects.js'
import { projectOfFiles } from './stack-of.js'

const load = (files: ProjectTexts) =>
  projectOfFiles(Object.fromEntries(Object.entries(files).map(([name, text]) => [`/app/${name}`, text])))

for (const { what, limit, files } of oversizedProjects.filter(({ isSlow }) => isSlow !== true)) {
  test(`${what}: refused at ${formatLimit(limits[limit])}`, () => {
    assert.throws(() => toStack(load(files()), () => Buffer.alloc(400_000)), {
      message: new RegExp(`limit of ${formatLimit(limits[limit])}`),
    })
  })
}

for (const { what, files, check } of largeProjects) {
  test(`${what}: read`, () => check(load(files(50)).model, 50))
}

test('nesting may reach the limit', () => {
  const { max } = limits.projectDepth
  const nested = (levels: number) => ({
    'compose.yaml': `services: { web: { image: a } }\nx-a: ${'['.repeat(levels)}${']'.repeat(levels)}`,
  })
  assert.deepEqual(Object.keys(load(nested(max)).model.services), ['web'])
  assert.throws(() => load(nested(max + 1)), /nests YAML/)
})

test('volumes_from lists the mounts of each service once', () => {
  const heirs = Array.from(
    { length: 60 },
    (_, at) => `s${at + 2}: { image: a, volumes_from: [s${at}, s${at + 1}] }`,
  )
  const text = `services: { s0: { image: a, volumes: [/a] }, s1: { image: a, volumes: [/b] }, ${heirs.join()} }`
  const last = toStack(load({ 'compose.yaml': text }), () => undefined).services.at(-1)
  assert.deepEqual(last?.TaskTemplate?.ContainerSpec?.Mounts?.map(({ Target }) => Target).sort(), [
    '/a',
    '/b',
  ])
})
