// The end of the tutorial: its site loses every host, and comes back. Only the application's answers count.
import assert from 'node:assert/strict'
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite } from 'node:test'
import type { Debian } from '../lib/debian.js'
import { assertShows } from '../lib/page-commands.js'
import { importImages, labSteps, prepareLaterHost, skip, TutorialLab } from './tutorial-lab.js'

/** A second site, which stores the body of a request as a file. */
const uploads = `
  files:
    image: busybox
    command: httpd -f -p 80 -h /www
    stop_signal: SIGKILL
    volumes: ['uploads:/www/uploads', './upload.sh:/www/cgi-bin/upload:ro']
    deploy:
      labels: { skep.http: 'files.test:80', skep.backup: '@daily', skep.backup.mode: live }
volumes:
  uploads:
`
const uploadScript =
  '#!/bin/sh\nhead -c "$CONTENT_LENGTH" >"/www/uploads/$QUERY_STRING" && printf "Content-Type: text/plain\\r\\n\\r\\n"\n'
/** A rebuild installs Skep, restores two services, and backs them up. */
const timeoutMs = 6 * 60_000

suite('the drill of the tutorial', { skip }, () => {
  let lab: TutorialLab
  const step = labSteps(() => lab)
  const example = (name: string) => join(lab.source, 'examples/hello', name)
  const drill = () => lab.commands.at(-1) ?? assert.fail()
  const rebuildOn = (number: number) => drill().text.replace('10.201.0.4', `10.201.0.${number}`)
  const curl = (number: number, rest: string) =>
    lab.run(`curl -fsS --cacert ${lab.pebble.rootFile} --connect-to ::10.201.0.${number}: ${rest}`)
  const visit = async (number: number) =>
    Number(/visitor (\d+)/.exec(await curl(number, 'https://hello.test'))?.[1])
  const upload = (number: number, name: string) =>
    curl(number, `--data-binary @$HOME/photo https://files.test/cgi-bin/upload?${name}`)
  const assertHas = (number: number, name: string) =>
    curl(number, `https://files.test/uploads/${name} | cmp - ~/photo`)
  /** The lab has no Docker Hub. The built image must come from the backup. */
  const giveImages = async (host: Debian) => {
    await prepareLaterHost(host)
    await importImages(host, host.path('run/docker.sock'))
  }
  let savedVisits = 0

  before(async () => {
    lab = await TutorialLab.create({ servers: 2 })
    await lab.pebble.setRecords({ 'hello.test': ['10.201.0.1'], 'files.test': ['10.201.0.1'] })
    await lab.run(
      'echo nameserver 10.201.0.254 >~/resolv.conf && mount --bind ~/resolv.conf /etc/resolv.conf',
    )
    await lab.run('head -c 300000 /dev/urandom >~/photo')
    appendFileSync(example('production.yaml'), uploads)
    writeFileSync(example('upload.sh'), uploadScript, { mode: 0o755 })
  })
  after(() => lab.stop())

  step('a site on one server gets uploads, a backup, and then a migration', async () => {
    await Promise.all(lab.hosts.map(giveImages))
    await lab.run(lab.commandOf('export PATH'))
    await lab.run(`${lab.commandOf('skep host add')} --yes`)
    for (const start of ['skep http on', 'skep backup target', 'DOMAIN=']) await lab.run(lab.commandOf(start))
    await lab.run(
      'for _ in $(seq 50); do echo "insert into visits default values;"; done | skep exec -T hello_db psql -qU postgres',
    )
    savedVisits = await visit(1)
    await lab.run(lab.commandOf('skep backup now'))

    appendFileSync(
      example('migrate.sql'),
      "alter table visits add if not exists mood text default 'happy';\n",
    )
    await lab.run(`sed -i 's/returning id/returning id, mood/' ${example('app/page.sh')}`)
    await lab.run(lab.commandOf('DOMAIN='))
    await upload(1, 'first')
    // This also saves the swarm with its new release. The backup of the database stays older than the migration.
    await lab.run('skep backup now hello_files')
  })

  step('a rebuild is refused while that server runs', async () => {
    assert.match(
      await lab.run(`${rebuildOn(2)} --yes`, { code: 1 }),
      /nothing has changed.* still runs on admin@10.201.0.1/,
    )
  })

  step('one command brings the site back on a new server', async () => {
    await lab.host(1).cutPower()
    const output = await lab.run(rebuildOn(2), { answer: 'y', timeoutMs })
    assertShows(drill(), output.replace(/^files.test .*\n/m, ''))
    assert.match(output, /^files.test +10.201.0.1 +10.201.0.2$/m)
    // The DNS records still lead to the old server, so the certificates can only be the saved ones.
    assert.match(await curl(2, 'https://hello.test'), /^Hello, visitor \d+\|happy$/m)
    assert.ok((await visit(2)) > savedVisits)
    await assertHas(2, 'first')
    assert.equal(await lab.run('docker --context skep node ls --format {{.Hostname}}'), 'host-2\n')
    assert.equal((await lab.run('skep backup ls hello_data')).match(/stacks\/hello/g)?.length, 2)
  })

  step('a second run takes no new write away', async () => {
    await upload(2, 'second')
    assert.match(await lab.run(rebuildOn(2)), /Nothing to change/)
    await assertHas(2, 'second')
  })

  step('a rebuild continues after interruptions, and removes a node only when its host is gone', async () => {
    await prepareLaterHost(await lab.boot())
    await lab.run(
      `${lab.commandOf('for host').replace('10.201.0.1 ', '')}; skep host add admin@10.201.0.3 --yes`,
    )
    savedVisits = await visit(2)
    await lab.run(lab.commandOf('skep backup now'))
    await lab.host(2).cutPower()
    await giveImages(await lab.boot())
    const line = `${rebuildOn(4)} --yes`
    const interruptAt = (text: string) =>
      lab.run(line, {
        timeoutMs,
        code: -1,
        killAfterMs: (piece) => (piece.includes(text) ? 2000 : undefined),
      })
    await interruptAt(': restore the swarm')
    assert.match(await lab.run(line, { code: 1, timeoutMs }), /old swarm still runs on admin@10.201.0.3,/)
    await lab.host(3).cutPower()
    assert.match(await interruptAt('Restoring '), /Removed the lost node host-3/)
    await lab.run(line, { timeoutMs })
    assert.ok((await visit(4)) > savedVisits)
    await assertHas(4, 'second')
  })
})
