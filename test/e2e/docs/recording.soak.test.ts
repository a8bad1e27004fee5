// Releases a site with visitors on real hosts. To make the README's recording again, run as root:
//   SKEP_TEST_RECORD=1 node scripts/test.mjs e2e/docs/recording
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { onTerminal } from '../../lib/clients/screen.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'
import { needs } from '../../lib/needs.js'
import { animatedSvg } from './animation.js'

const columns = 80
const deploy = { placement: { constraints: ['node.hostname==node-1'] } }
const healthcheck = { test: 'wget -qO- http://127.0.0.1:8080/health', interval: '1s' }
const services = {
  db: { image: 'site', volumes: ['rows:/data'], healthcheck, deploy },
  migrate: { build: '.', command: 'true', depends_on: { db: { condition: 'service_healthy' } }, deploy },
  // Its volume makes the old container stop first, so visitors must wait.
  web: {
    build: '.',
    volumes: ['uploads:/uploads'],
    healthcheck,
    depends_on: { migrate: { condition: 'service_completed_successfully' } },
    deploy: { ...deploy, labels: { 'skep.http': 'notes.test:8080' } },
  },
}

test(
  'a release ends with its address, and with what its visitors got',
  { skip: needs(...siteNeeds) },
  async (t) => {
    const bed = await SiteBed.create('worker')
    t.after(() => bed.stop())
    await bed.pebble.setRecords({ 'notes.test': bed.addresses })
    succeeded(await bed.turnOnWithMount())
    const project = bed.project('notes', {
      'compose.yaml': JSON.stringify({ services, volumes: { rows: {}, uploads: {} } }),
      Dockerfile: 'FROM site\nCOPY start /\nCMD ["sh", "/start"]\n',
    })
    const commit = (message: string, start: string) =>
      project.expect(
        `echo '${start}' >start; git add .; git -c user.name=Ann -c user.email=ann@notes.test commit -m '${message}'`,
      )
    await project.expect('git init; ln -s "${DOCKER_HOST#unix://}" /run/skep.sock')
    await commit('Begin', 'NAME=1 exec site')
    await project.expect('skep deploy')
    await bed.serves('https://notes.test')

    await commit('Add a search box', 'NAME=2 exec site')
    const stopVisitors = bed.post('notes.test', { hosts: [bed.via] })
    const line = `cd /run/notes; echo '$ skep deploy'; DOCKER_HOST=unix:///run/skep.sock ${process.execPath} ${skepPath} deploy`
    const { code, text, frames } = await onTerminal(line, columns, bed.swarm.hosts.outside)
    const { failures } = await stopVisitors()
    t.diagnostic(text)
    assert.deepEqual([code, failures], [0, []])
    assert.match(
      text,
      /^.*\nSwarm: .*\n✔ Built .*\n(✔ notes_.*\n){3}\n✔ notes is live at https:\/\/notes\.test in /,
    )
    assert.match(
      text,
      / Add a search box\)\n {2}No request failed\. The longest wait was at least [\d.]+ s\.\n$/,
    )
    if (process.env['SKEP_TEST_RECORD']) writeFileSync('docs/deploy.svg', animatedSvg(frames, columns))
  },
)
