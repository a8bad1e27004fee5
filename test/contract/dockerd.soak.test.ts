// With SKEP_TEST_RECORD=1, this also writes the recording for `unit/migrate` to `dist/test/odd-swarm.json`.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { systemFiles } from '../../src/env/system-files.js'
import { createDockerApi } from '../../src/migrate/docker-api.js'
import { readDockerKeys } from '../../src/migrate/docker-state/node-files.js'
import { readHiddenData } from '../../src/migrate/docker-state/raft-data.js'
import { readTaskData } from '../../src/migrate/host/containers.js'
import { findObstacles } from '../../src/migrate/plan/obstacles.js'
import { getHostname } from '../../src/migrate/swarm-objects.js'
import { DockerCli } from '../lib/clients/docker-cli.js'
import { dockerVersions } from '../lib/engines/docker-versions.js'
import { Dockerd } from '../lib/engines/dockerd.js'
import { anInventory, assertKeepsTasks, takeOver } from '../lib/fakes/imported-swarm.js'
import { needs } from '../lib/needs.js'
import { createOddSwarm } from '../lib/engines/odd-swarm.js'
import { dockerdBed } from './engine-bed.js'
import { executorSuite } from './executor-suite.js'

executorSuite('dockerd 20.10', needs('engine'), () => dockerdBed('20.10'))

for (const version of dockerVersions) {
  const name = `Skep takes over unusual objects of dockerd ${version}, and replaces none of their tasks`
  test(name, { skip: needs('cli', 'engine') }, async (t) => {
    const dockerd = await Dockerd.start({ version })
    const docker = new DockerCli(dockerd.host)
    t.after(() => Promise.resolve(docker.dispose()).then(() => dockerd.stop()))
    await docker.ok('swarm init --advertise-addr 10.200.0.2')
    const objects = await createOddSwarm(dockerd, docker, version)
    const data = await readTaskData(createDockerApi(() => dockerd.socketPath))
    if (version === '28.5' && process.env['SKEP_TEST_RECORD'] === '1')
      writeFileSync(
        new URL('../odd-swarm.json', import.meta.url),
        `${JSON.stringify({ objects, ...data })}\n`,
      )

    const directory = join(dockerd.dir, 'data/swarm')
    const keys = readDockerKeys(systemFiles, directory, undefined)
    assert.ok(typeof keys === 'object')
    const [node = assert.fail()] = objects.nodes
    const inventories = new Map([[node.ID, anInventory({ hostname: getHostname(node), ...data })]])
    const swarm = {
      objects,
      hidden: await readHiddenData(systemFiles, directory, keys.dataKeys),
      inventories,
    }
    assert.deepEqual(findObstacles(swarm, Date.now()), [])
    assertKeepsTasks(swarm, await takeOver(swarm))
  })
}
