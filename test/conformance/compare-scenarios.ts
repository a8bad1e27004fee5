import assert from 'node:assert/strict'
import { before, describe, test } from 'node:test'
import { DockerCli } from '../lib/clients/docker-cli.js'
import { Dockerd } from '../lib/engines/dockerd.js'
import type { DockerVersion } from '../lib/engines/docker-versions.js'
import { DocumentedProxy } from '../lib/api/documented-proxy.js'
import { needs } from '../lib/needs.js'
import { Skepd } from '../lib/cluster/skepd.js'
import type { ScenarioTarget } from './scenarios/actor.js'
import { play, type ScenarioResult } from './scenarios/play.js'
import { wrongStep } from './scenarios/steps.js'
import { nodeScenarios, scenarios } from './scenarios/scenarios.js'

interface OpenScenarioTarget extends ScenarioTarget {
  readonly stop: () => Promise<void>
}

const atATime = 9

/** Starts a private dockerd in swarm mode. */
async function openDockerd(version: DockerVersion): Promise<OpenScenarioTarget> {
  const dockerd = await Dockerd.start({ version })
  await dockerd.importBusybox()
  const docker = new DockerCli(dockerd.host)
  await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:2377')
  return {
    docker,
    request: (method, path) => dockerd.request(method, path),
    stop: async () => {
      docker.dispose()
      await dockerd.stop()
    },
  }
}

/** Starts a skepd on a private engine. */
async function openSkepd(version: DockerVersion): Promise<OpenScenarioTarget> {
  const dockerd = await Dockerd.start({ version })
  await dockerd.importBusybox()
  const skepd = await Skepd.start({ engine: dockerd.host })
  const proxy = await DocumentedProxy.start(skepd)
  const docker = new DockerCli(proxy.host)
  await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')
  return {
    docker,
    request: (method, path) => skepd.request(method, path),
    stop: async () => {
      docker.dispose()
      await proxy.stop()
      await skepd.stop()
      await dockerd.stop()
    },
  }
}

async function playAll(opening: Promise<OpenScenarioTarget>): Promise<ReadonlyMap<string, ScenarioResult>> {
  const theatre = await opening
  try {
    const services = await play(theatre, scenarios, atATime)
    const node = await play(theatre, nodeScenarios, 1)
    return new Map([...services, ...node])
  } finally {
    await theatre.stop()
  }
}

export function describeScenarios(version: DockerVersion): void {
  const title = `the same scenarios on dockerd ${version} in swarm mode and on skepd`
  describe(title, { skip: needs('cli', 'engine') }, () => compareWith(version))
}

function compareWith(version: DockerVersion): void {
  let docker: ReadonlyMap<string, ScenarioResult> = new Map()
  let skep: ReadonlyMap<string, ScenarioResult> = new Map()
  before(async () => {
    ;[docker, skep] = await Promise.all([playAll(openDockerd(version)), playAll(openSkepd(version))])
  })
  for (const { name } of [...scenarios, ...nodeScenarios]) {
    test(name, () => {
      const [expected, actual] = [docker.get(name), skep.get(name)]
      assert.ok(expected !== undefined && actual !== undefined)
      assert.deepEqual(actual.commands, expected.commands)
      assert.deepEqual(actual.slots, expected.slots)
      for (const [side, { steps }] of [
        ['dockerd', expected],
        ['skepd', actual],
      ] as const) {
        for (const task of steps.values()) assert.equal(wrongStep(task), undefined, side)
      }
    })
  }
}
