import assert from 'node:assert/strict'
import { after, before, suite } from 'node:test'
import { Drill, giveImages, timeoutMs } from './drill.js'
import { labSteps, prepareLaterHost, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'

suite('the drill of the tutorial, with interruptions and a surviving worker', { skip }, () => {
  let lab: TutorialLab
  let drill: Drill
  let savedVisits = 0
  const step = labSteps(() => lab)

  before(async () => {
    lab = await TutorialLab.create({ servers: 3 })
    drill = new Drill(lab)
  })
  after(() => lab.stop())

  step('a site on two servers gets an upload and a backup', async () => {
    await giveImages(lab.host(1))
    await Promise.all([drill.deploy(), prepareLaterHost(lab.host(2)).then(() => giveImages(lab.host(3)))])
    await lab.run(
      `${lab.commandOf('for host').replace(' 10.201.0.3', '')}; skep host add admin@10.201.0.2 --yes`,
    )
    await drill.upload(1, 'first')
    savedVisits = await drill.visit(1)
    await lab.run(lab.commandOf('skep backup now'))
  })

  step('a rebuild continues after interruptions, and removes a node only when its host is gone', async () => {
    await lab.host(1).cutPower()
    const line = `${drill.rebuildOn(3)} --yes`
    const interruptAt = (text: string) =>
      lab.run(line, {
        timeoutMs,
        code: -1,
        killAfterMs: (piece) => (piece.includes(text) ? 2000 : undefined),
      })
    await interruptAt(': restore the swarm')
    assert.match(await lab.run(line, { code: 1, timeoutMs }), /old swarm still runs on admin@10.201.0.2,/)
    await lab.host(2).cutPower()
    assert.match(await interruptAt('Restoring '), /Removed the lost node host-2/)
    await lab.run(line, { timeoutMs })
    assert.ok((await drill.visit(3)) > savedVisits)
    await drill.assertHas(3, 'first')
  })
})
