import assert from 'node:assert/strict'
import { before, describe, test } from 'node:test'
import type { DockerVersion } from '../lib/engines/docker-versions.js'
import { needs } from '../lib/needs.js'
import { acceptedAs, acceptedFrom } from './accepted-differences.js'
import { compareRuns, formatDifference, type Difference } from './compare.js'
import { containerDifferences } from './containers/accepted.js'
import { containerSteps } from './containers/steps.js'
import { runScript, type Exchange } from './runner.js'
import { openDockerd, openSkepd, type OpenTarget } from './targets.js'

const genericResources = ['gpu=g1', 'gpu=g2', 'ssd=3'].flatMap((one) => ['--node-generic-resource', one])

async function run(opening: Promise<OpenTarget>): Promise<readonly Exchange[]> {
  const target = await opening
  try {
    return await runScript(target, containerSteps)
  } finally {
    await target.stop()
  }
}

export function describeContainers(version: DockerVersion): void {
  const title = `skepd makes the containers that dockerd ${version} in swarm mode makes`
  describe(title, { skip: needs('engine') }, () => compareWith(version))
}

function compareWith(version: DockerVersion): void {
  const own = acceptedFrom(version, containerDifferences)
  const accepted = [...own, ...acceptedFrom(version)]
  let docker: readonly Exchange[] = []
  let differences: readonly Difference[] = []
  before(async () => {
    const [expected, actual] = await Promise.all([
      run(openDockerd({ args: genericResources, version })),
      run(openSkepd(genericResources, { version })),
    ])
    docker = expected
    differences = compareRuns(expected, actual)
  })

  for (const { name } of containerSteps) {
    test(name, () => {
      assert.equal(docker.find((exchange) => exchange.name === name)?.failure, undefined)
      const unexpected = differences.filter(
        (each) => each.step === name && acceptedAs(each, accepted) === undefined,
      )
      assert.equal(unexpected.map(formatDifference).join('\n'), '')
    })
  }

  test('every accepted difference of containers occurs', () => {
    const seen = new Set(differences.map((each) => acceptedAs(each, accepted)?.name))
    assert.deepEqual(
      own.filter(({ name }) => !seen.has(name)),
      [],
    )
  })
}
