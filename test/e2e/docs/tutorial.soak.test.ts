import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { assertShows } from '../../lib/clients/page-commands.js'
import { importImages, prepareLaterHost, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'
import { TestBrowser } from '../../lib/clients/browser.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { needs } from '../../lib/needs.js'
import { sshCommands, webhookPort } from './ssh-commands.js'

test(
  'the tutorial leads from one empty server to a site with HTTPS and a backup on three',
  { skip: skip || needs('chromium') },
  async (t) => {
    const lab = await TutorialLab.create()
    t.after(() => lab.stop())

    await lab.describingFailure(async () => {
      // `e2e/docs/tutorial-drill` runs the last command.
      const commands = lab.commands.slice(0, -1)
      assert.ok(commands.length <= 11)
      const logins = async () =>
        (await lab.host(1).run('journalctl --output cat')).match(/^Accepted publickey/gm)?.length ?? 0
      for (const command of commands.filter(({ text }) => text !== 'npm ci')) {
        const isAdd = command.text.startsWith('skep host add')
        const isFirst = command.text === lab.commandOf('skep host add')
        const before = await logins()
        const [output] = await Promise.all([
          lab.run(command.text, { answer: isAdd ? 'y' : undefined }),
          ...(isFirst ? lab.hosts.slice(1).map(prepareLaterHost) : []),
        ])
        if (command.output !== undefined) assertShows(command, output)
        // The user's new groups need a second login.
        if (isFirst) assert.equal(await logins(), 2)
        else assert.ok((await logins()) <= before + 1, command.text)
        if (isFirst) await importImages(lab.host(1))
      }

      const audit = await lab.run('skep audit --user admin')
      assert.match(audit, /login=admin .* update node host-1 [^]* build image hello[^]* deploy stack hello /)
      assert.doesNotMatch(audit, /POST \//)
      assert.equal(await lab.run('docker context show'), 'default\n')
      assert.equal(
        (await lab.run('docker --context skep node ls')).match(/Ready +Active +(Leader|Reachable)/g)?.length,
        3,
      )
      assert.match(await lab.run('skep backup ls hello_data'), /^TIME.*\n\S+ +[\d.]+ MiB /)
      await eventually('the database to run again', () => lab.run('skep status'))
      const visit = (number: number) =>
        lab.run(
          `curl -fsS --cacert ${lab.pebble.rootFile} --connect-to ::10.201.0.${number}: https://hello.test`,
        )
      // `skep deploy` has visited the site, too.
      const [, first] = /^Hello, visitor (\d+)\n$/.exec(await visit(1)) ?? assert.fail('this is not the page')
      assert.equal(await visit(2), `Hello, visitor ${Number(first) + 1}\n`)
      assert.equal(await visit(3), `Hello, visitor ${Number(first) + 2}\n`)
    })

    await t.test('the dashboard opens through a forwarded socket', async () => {
      assert.equal(await sessionsOfDashboard(lab, 1, []), 0)
    })

    await t.test('the dashboard opens if sshd forbids forwarding', async () => {
      await lab
        .host(3)
        .run('echo AllowTcpForwarding no >/etc/ssh/sshd_config.d/lab.conf; systemctl reload ssh')
      await lab.run('find ~/.ssh/skep -type s ! -name \\*.sock -exec ssh -qO exit -S {} any \\;')
      assert.ok((await sessionsOfDashboard(lab, 3, ['-H', 'ssh://admin@10.201.0.3'])) > 0)
    })

    await t.test('each command works over SSH', async () => {
      const webhook = `require('http').createServer((_, response) => response.end()).listen(${webhookPort})`
      lab.laptop.spawn('webhook', process.execPath, ['-e', webhook])
      for (const [line, output] of sshCommands) assert.match(await lab.run(line), output, line)
    })
  },
)

/** Uses `skep ui` in the laptop's Chromium. @returns how many SSH sessions that holds on the host. */
async function sessionsOfDashboard(
  lab: TutorialLab,
  number: number,
  flags: readonly string[],
): Promise<number> {
  const chromium = join(lab.home, 'chromium')
  writeFileSync(chromium, `#!/bin/sh\nexec ${lab.laptop.wrap('chromium').flat().join(' ')} "$@"`, {
    mode: 0o755,
  })
  const { ui, url, origin } = await startUi('', ['--no-browser', ...flags], { HOME: lab.home }, lab.laptop)
  const browser = await TestBrowser.start(chromium)
  try {
    const { page } = browser
    await page.goto(url)
    await page.locator('main', { hasText: 'hello' }).waitFor()
    await page.goto(`${origin}/ui/stacks/hello`)
    await page.getByRole('button', { name: 'Logs' }).first().click()
    await page.getByRole('log').getByText('ready to accept connections').first().waitFor()
    assert.deepEqual(browser.errors, [])
    ui.assertRunning()
    return Number(await lab.host(number).run("pgrep -cf 'dial-stdi[o]' || true"))
  } finally {
    await browser.stop()
    ui.signal('SIGKILL')
  }
}
