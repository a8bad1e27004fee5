// The end of the tutorial: its site loses every host, and comes back. Only the application's answers count.
import assert from 'node:assert/strict'
import { appendFileSync } from 'node:fs'
import { after, before, suite } from 'node:test'
import { assertShows } from '../../lib/clients/page-commands.js'
import { Drill, giveImages, timeoutMs } from './drill.js'
import { labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'

suite('the drill of the tutorial', { skip }, () => {
  let lab: TutorialLab
  let drill: Drill
  let savedVisits = 0
  let restoreLate = ''
  const step = labSteps(() => lab)

  before(async () => {
    lab = await TutorialLab.create({ servers: 2 })
    drill = new Drill(lab)
  })
  after(() => lab.stop())

  step('a site on one server gets uploads, a backup, and then a migration', async () => {
    await Promise.all(lab.hosts.map(giveImages))
    await drill.deploy()
    savedVisits = await drill.visit(1)
    await drill.upload(1, 'first')
    await lab.run(lab.commandOf('skep backup now'))

    appendFileSync(
      drill.example('migrate.sql'),
      "alter table visits add if not exists mood text default 'happy';\n",
    )
    await lab.run(`sed -i 's/returning id/returning id, mood/' ${drill.example('app/page.sh')}`)
    await lab.run(lab.commandOf('skep deploy'))
    await drill.upload(1, 'late')
    // This also saves the swarm with its new release. The backup of the database stays older than the migration.
    await lab.run('skep backup now hello_files')
  })

  step('a rebuild is refused while that server runs', async () => {
    assert.match(
      await lab.run(`${drill.rebuildOn(2)} --yes`, { code: 1 }),
      /nothing has changed.* still runs on admin@10.201.0.1/,
    )
  })

  step('one command brings the site back on a new server', async () => {
    await lab.host(1).cutPower()
    const output = await lab.run(drill.rebuildOn(2), { answer: 'y', timeoutMs })
    restoreLate =
      /hello_files.1 has a newer backup.*'(.+)' restores it alone/.exec(output)?.[1] ?? assert.fail(output)
    assertShows(drill.command, output.replace(/^files.test .*\n/m, ''))
    assert.match(output, /^files.test +10.201.0.1 +10.201.0.2$/m)
    // The DNS records still lead to the old server, so the certificates can only be the saved ones.
    assert.match(await drill.curl(2, 'https://hello.test'), /^Hello, visitor \d+\|happy$/m)
    assert.ok((await drill.visit(2)) > savedVisits)
    await drill.assertHas(2, 'first')
    assert.equal(await lab.run('docker --context skep node ls --format {{.Hostname}}'), 'host-2\n')
    assert.equal((await lab.run('skep backup ls hello_data')).match(/stacks\/hello/g)?.length, 2)
  })

  step('the command in its warning restores the upload that came after the set', async () => {
    await lab.run(restoreLate, { timeoutMs })
    await drill.assertHas(2, 'late')
  })

  step('a second run takes no new write away', async () => {
    await drill.upload(2, 'second')
    assert.match(await lab.run(drill.rebuildOn(2)), /Nothing to change/)
    await drill.assertHas(2, 'second')
  })

  step('the backups of a rebuilt swarm bring the site back again', async () => {
    savedVisits = await drill.visit(2)
    await Promise.all([lab.run(lab.commandOf('skep backup now')), lab.boot().then(giveImages)])
    await lab.host(2).cutPower()
    await lab.run(`${drill.rebuildOn(3)} --yes`, { timeoutMs })
    assert.ok((await drill.visit(3)) > savedVisits)
    await drill.assertHas(3, 'second')
  })
})
