import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { runProgram } from '../../lib/clients/skep-cli.js'
import { workflowScript } from '../../lib/clients/workflow.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

test("CI's credential outlives the only manager that it has named", { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(3)
  t.after(() => cluster.stop())
  const { skepd, docker, address } = cluster.node(1)
  const home = cluster.node(3).skepd.dir
  mkdirSync(join(home, 'repository/app'), { recursive: true })
  writeFileSync(
    join(home, 'repository/app/prod.yaml'),
    "name: shop\nservices: { web: { image: app, environment: ['KEY=${KEY:?}'] } }",
  )
  const run = (line: string, DOCKER_HOST = skepd.host) =>
    runProgram(
      'sh',
      ['-ec', `skep() { ${process.execPath} ${skepPath} "$@"; }; cd ${home}/repository/app; ${line}`],
      { DOCKER_HOST, DOCKER_CONFIG: join(home, 'docker') },
    )
  const prepared = await run(
    `git init -q -b trunk ..; skep label skep.access.listen=:${await reservePort()}
    skep -p shop env set KEY=live; skep -f prod.yaml deploy -d`,
  )
  assert.equal(prepared.code, 0, prepared.stderr)

  assert.match((await run('skep -f prod.yaml ci setup -o ../ci.txt')).stderr, /is in the repository/)
  const { stdout: workflow, stderr } = await run('skep -f prod.yaml ci setup -o ../../ci.txt')
  assert.match(workflow, /working-directory: "app"/, stderr)
  assert.match(workflow, /skep --context prod -f prod.yaml -p shop deploy /)
  assert.match(workflow, /branches: \["trunk"]/)
  assert.match(workflow, /--from shop .* --empty$/m)
  assert.equal((await run('base64 -d ../../ci.txt | docker context import prod -')).code, 0)

  await t.test(
    'a pull request gets a preview with its own variables, and no way into production',
    async () => {
      const runJob = async (action: string) => {
        const job = workflowScript(workflow.replaceAll(/- name: Download Skep.*?(?=- name: Import)/gs, ''), {
          SKEP_PREVIEW_CONTEXT: readFileSync(join(home, 'ci.txt.preview'), 'utf8'),
          SKEP_PREVIEW_ENV: 'KEY=test',
          'github.event_name': 'pull_request',
          'github.event.number': '7',
          'github.event.action': action,
        })
        writeFileSync(join(home, 'job.sh'), job)
        const { code, stderr } = await run(
          `export DOCKER_CONFIG=${home}/${action} PATH=$PATH:${resolve('bin')}; bash -e ${home}/job.sh`,
          '',
        )
        assert.equal(code, 0, stderr)
      }
      await runJob('opened')
      assert.match(await docker.ok('service inspect shop-pr-7_web'), /KEY=test/)
      for (const line of [
        '-f prod.yaml deploy',
        'exec shop_web true',
        '-f prod.yaml -p shop-pr-8 deploy --from shop',
        '-p shop env export | grep live',
      ]) {
        const { code } = await run(`export DOCKER_CONFIG=${home}/opened; skep --context prod ${line}`, '')
        assert.equal(code, 1, line)
      }
      await runJob('closed')
      assert.equal(await docker.ok('service ls --format {{.Name}}'), 'shop_web\n')
      assert.match(
        (
          await run(
            'skep user add shop-ci-preview --replace --role deploy --stack shop -o ../../x.dockercontext',
          )
        ).stderr,
        /has only previews/,
      )
      const renewed = await run(
        'rm .env; skep -f prod.yaml ci setup --replace -o ../../ci.txt; docker context rm prod; base64 -d ../../ci.txt | docker context import prod -',
      )
      assert.equal(renewed.code, 0, renewed.stderr)
    },
  )

  await docker.ok('node promote node-2 node-3')
  await eventually('three managers', async () =>
    (await run('skep status')).stdout.includes('managers 3 of 3'),
  )

  const asCi = 'skep --context prod -f prod.yaml -p shop-pr-1'
  // A new preview must not end the requests of the user's other jobs.
  const preview = await run(
    `(docker --context prod events || true; touch ended) >/dev/null 2>&1 &
    KEY=test ${asCi} deploy --from shop --empty -d; ${asCi} ps; ${asCi} ps; test ! -e ended
    ${asCi} down shop-pr-1 --volumes --yes`,
    '',
  )
  assert.equal(preview.code, 0, preview.stderr)

  await skepd.kill()
  const stored = await eventually('another manager', async () => {
    const result = await run('skep --context prod -p shop env set A=1', '')
    assert.equal(result.code, 0, result.stderr)
    return result
  })
  assert.match(stored.stderr, new RegExp(`the manager tcp://${address}:\\d+ does not respond`))
})
