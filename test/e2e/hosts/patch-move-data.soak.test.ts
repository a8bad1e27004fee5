import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { engineSocketOf, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'
import {
  createService,
  importWhoami,
  readBootIds,
  requestReboot,
  standbyProject,
  withFirmware,
} from './patch-lab.js'

const numbers = [1, 2, 3]
const findAll = (text: string, pattern: RegExp) =>
  Array.from(text.matchAll(pattern), ([, found = '']) => found)

describe('"skep host patch --move-data" on three servers', { skip }, () => {
  let lab: TutorialLab
  const step = labSteps(() => lab)
  const onAll = (script: string) => Promise.all(lab.hosts.map((host) => host.run(script)))
  const listVolumes = async () =>
    (await onAll('ls /var/lib/docker/volumes'))
      .join('')
      .match(/^(files\d|shop_).*/gm)
      ?.sort()
  const volumesInUse = ['files1', 'files2', 'files3', 'shop_data', 'shop_data']
  let moved: readonly string[] = []

  before(async () => {
    lab = await TutorialLab.create()
    await lab.run(lab.commandOf('export PATH'))
    await onAll('ufw allow from 10.201.0.0/30')
    await lab.run('skep host add --yes admin@10.201.0.1 admin@10.201.0.2 admin@10.201.0.3', {
      timeoutMs: 900_000,
    })
    for (const host of lab.hosts) {
      await importWhoami(host)
      await importAppImage(engineSocketOf(host), 'postgres:15')
    }
    for (const n of numbers) {
      const constraint = `node.hostname==host-${n}`
      await lab.run(createService(`app${n}`, `--constraint ${constraint} --mount src=files${n},dst=/data`))
      await lab.run(`skep exec -T app${n} sh -c 'echo upload ${n} >/data/upload'`)
      await lab.run(`docker --context skep service update --quiet --constraint-rm ${constraint} app${n}`)
    }
    writeFileSync(join(lab.home, 'shop.yaml'), standbyProject)
    await lab.run('skep -f ~/shop.yaml deploy')
    await eventually('a protected database', () => lab.run('skep status'))
  })
  after(() => lab?.stop())

  step('each volume moves at most once, as the plan says, and a database with a standby stays', async () => {
    await onAll(requestReboot)
    // A database that has been copied has a new file of this name.
    const listDatabases = () =>
      onAll(`find /var/lib/docker/volumes -path '*/base/1/PG_VERSION' -printf '%p %i %C@\\n'`)
    const [databases, bootIds] = [await listDatabases(), await readBootIds(lab)]
    assert.deepEqual(await listVolumes(), volumesInUse)

    const plan = await lab.run('skep host patch --move-data --dry-run')
    const [first, ...later] = findAll(plan, /patch host-(\d):/g)
    assert.deepEqual(findAll(plan, / app(\d)\.1\.\w+ will wait/g), [first])
    assert.deepEqual(
      findAll(plan, /will stop while (\S+) moves/g),
      later.map((n) => `files${n}`),
    )
    assert.match(plan, /its standby on host-\d takes over/)

    const output = await withFirmware(lab, () =>
      lab.run('skep host patch --move-data --yes', { timeoutMs: 900_000 }),
    )
    assert.match(output, /Patched 3 servers/)
    moved = findAll(output, /^Moved (\S+) from/gm)
    assert.deepEqual(
      moved,
      later.map((n) => `files${n}`),
    )
    assert.equal(new Set([...bootIds, ...(await readBootIds(lab))]).size, 6)
    assert.deepEqual(await listDatabases(), databases)
    await lab.run('skep status')
  })

  step('each move has left one old copy, which the list explains and a prune deletes', async () => {
    assert.deepEqual(await listVolumes(), [...volumesInUse, ...moved].sort())
    const list = await lab.run('skep volume ls')
    assert.deepEqual(findAll(list, /^(\S+) .* old copy, moved to host-\d$/gm), moved.toSorted())
    await lab.run('skep prune')
    assert.deepEqual(await listVolumes(), volumesInUse)
    for (const n of numbers)
      assert.match(await lab.run(`skep exec -T app${n} cat /data/upload`), new RegExp(`^upload ${n}$`, 'm'))
  })
})
