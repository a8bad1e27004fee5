import assert from 'node:assert/strict'
import type { Lab } from './lab.js'
import { settle } from './settle.js'
import { testYear } from './year.js'

testYear(3, (t, lab) =>
  t.test('the checker notices a database that starts without its data', () => startDatabaseElsewhere(lab)),
)

async function startDatabaseElsewhere(lab: Lab): Promise<void> {
  const { db } = lab.stacks[1]
  const flags = [
    // Skep refuses backups of a service that does not follow its data.
    ...Object.keys(db.labels).map((key) => `--label-rm ${key}`),
    `--label-add skep.scratch=all --constraint-add node.hostname!=${lab.findDataNode(db).name}`,
  ].join(' ')
  for (const server of lab.servers.filter((one) => one !== lab.findDataNode(db)))
    await server.host.docker.run(['volume', 'rm', db.source])
  await lab.ok(`docker service update --detach ${flags} ${db.name}`)
  await assert.rejects(settle(lab, []), /wiki-db started on the wrong data/)
}
