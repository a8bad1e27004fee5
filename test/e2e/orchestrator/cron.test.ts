import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { Skepd } from '../../lib/cluster/skepd.js'

const composeFile = `
services:
  fails:
    image: busybox
    labels: { skep.sim.exit: 3@300ms, skep.sim.log: hello@100ms }
    deploy: { mode: replicated-job, labels: { skep.cron: 0 0 29 2 * } }
  hangs:
    image: busybox
    labels: { skep.sim.stop: 1s }
    deploy: { mode: global-job, labels: { skep.cron: 0 0 29 2 *, skep.cron.timeout: 1s } }
`

test(
  'deployments do not wait for cron jobs, and skep run reports their results',
  { skip: needs('cli') },
  async (t) => {
    const skepd = await Skepd.start()
    const docker = new DockerCli(skepd.host)
    t.after(() => (docker.dispose(), skepd.stop()))
    const run = (line: string) => skep({ skepd }, line.split(' '))
    await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')
    const file = join(skepd.dir, 'compose.yaml')
    writeFileSync(file, composeFile)
    await docker.ok(`stack deploy --detach=false --resolve-image never -c ${file} shop`)
    await docker.ok('service update --force shop_fails')
    await docker.ok('service rollback shop_fails')
    assert.deepEqual(await skepd.request('GET', '/tasks').then((reply) => reply.json()), [])

    const [failed, late] = await Promise.all([run('run shop_fails'), run('run shop_hangs')])
    assert.deepEqual([failed.code, late.code], [3, 124])
    assert.doesNotMatch(await docker.ok('service ps shop_hangs'), /Running/)
    assert.match(failed.stdout, /^(hello.*\n)+$/)
    assert.match(
      failed.stderr,
      /^Running the cron job shop_fails as it is deployed, with the image busybox:latest\nrun 1 of shop_fails did not succeed: shop_fails\S* exited with code 3 on \S+\n$/,
    )

    assert.match(
      (await run('history shop_fails')).stdout,
      /^RUN +STARTED +TOOK +RESULT\n1 +\S+Z +\d+s +failed: shop_fails\S* exited with code 3/m,
    )

    const deployed = await run(`deploy -c ${file} shop`)
    assert.equal(deployed.code, 4, deployed.stderr)
    assert.match(deployed.stderr, /^! service shop_fails is failing: run 1 did not succeed/m)
    assert.match(deployed.stdout, /^shop_fails +scheduled +next run in .+$/m)
    const status = await run('status')
    assert.equal(status.code, 1)
    assert.match(status.stdout, /^shop_hangs +0 0 29 2 \* \(UTC\) +in .+ +timed-out .+ ago$/m)
    await skepd.request('GET', '/skep/v1/status')
  },
)
