import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { enterPath, sessionName } from '../../../src/cli/ui/enter-page.js'
import { importBusybox } from '../../lib/images/busybox.js'
import { engineSocketOf, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'

const [production, staging] = [1, 2]
const deploy = 'skep deploy -c ~/app/compose.yaml'
const openLogs = 16
const files = {
  'app/compose.yaml': 'services: { web: { build: ., init: true, command: "sh -c \'echo up; sleep 9999\'" } }',
  'app/Dockerfile': 'FROM busybox\nLABEL app=1',
  // The first value of an option counts, so this `ssh` has one login for each user and address.
  'naive/ssh': '#!/bin/sh\nexec /usr/bin/ssh -o ControlPath=/run/naive-%C "$@"',
  tunnel: '#!/bin/bash\nexec 3<>/dev/tcp/10.201.0.$1/22 4<&0\ncat <&4 >&3 &\nexec cat <&3',
  // Runs a command while a browser follows logs through `skep ui`.
  'with-logs': `#!/bin/bash
cd $(mktemp -d)
trap 'kill $(jobs -p)' EXIT
skep ui --context staging --no-browser >ui &
until url=$(grep -so 'http://.*' ui); do sleep 0.1; done
origin=\${url%/#*}
secret=$(curl -fsS -d "\${url#*#}" $origin${enterPath})
curl -fsS $origin/ui | grep data-target
for n in $(seq ${openLogs}); do
  curl -sN -H "${sessionName}: $secret" "$origin/services/second_web/logs?stdout=1&follow=1" >log$n &
  until [ -s log$n ]; do sleep 0.1; done
done
echo "$(grep -l 'up$' log* | wc -l) logs are open"
"$@"`,
}
const naively = 'PATH=~/naive:$PATH'

describe('a laptop with production and staging, which have one address behind two tunnels', { skip }, () => {
  let lab: TutorialLab
  let sshSettings: string
  const step = labSteps(() => lab)
  const onBoth = (script: string) => Promise.all(lab.hosts.map((host) => host.run(script)))
  const stacks = () => onBoth('docker stack ls --format {{.Name}} | xargs echo -n')
  const setTunnels = (hosts: Readonly<Record<string, number>>) => {
    const aliases = Object.entries(hosts).map(
      ([alias, number]) =>
        `Host ${alias}\nHostName 10.0.0.1\nUser admin\nProxyCommand ${lab.home}/tunnel ${number}\n`,
    )
    writeFileSync(join(lab.home, '.ssh/config'), sshSettings + aliases.join(''))
  }
  /** Stands in for half a minute without commands: the logins end, and ufw forgets them. */
  const pause = async () => {
    await lab.run(
      'find ~/.ssh/skep /run -maxdepth 2 -type s ! -name \\*.sock -exec ssh -qO exit -S {} any \\;',
    )
    await onBoth('echo / >/proc/net/xt_recent/DEFAULT')
  }

  before(async () => {
    lab = await TutorialLab.create({ servers: 2 })
    for (const name of ['app', 'naive']) mkdirSync(join(lab.home, name))
    for (const [name, text] of Object.entries(files))
      writeFileSync(join(lab.home, name), text, { mode: 0o755 })
    sshSettings = readFileSync(join(lab.home, '.ssh/config'), 'utf8')
    setTunnels({ production, staging })
    await lab.run(lab.commandOf('export PATH'))
  })
  after(() => lab?.stop())

  step(
    'skep, its builds and its suggested commands reach the only swarm, but plain docker does not',
    async () => {
      await lab.run('skep host add --yes production')
      await importBusybox(engineSocketOf(lab.host(production)), [])
      assert.match(await lab.run(`${deploy} first`), /^Swarm: skep \(ssh:\/\/production\)\n/)
      const [, remedy = ''] = /'(docker .*?)'/.exec(await lab.run('skep drain missing', { code: 1 })) ?? []
      assert.match(await lab.run(remedy), /host-1 .* Leader/)

      const volumes = () => lab.host(production).run('docker volume ls --quiet --filter name=orders')
      await lab.host(production).run('docker volume create orders')
      await lab.run('docker volume rm orders', { code: 1 })
      assert.equal(await volumes(), 'orders\n')
      // Control: as the current context, production loses the volume.
      await pause()
      await lab.run('docker context use skep && docker volume rm orders && docker context use default')
      assert.equal(await volumes(), '')
    },
  )

  step('with two swarms, a command must name one', async () => {
    await lab.run('skep host add --yes --context staging staging')
    await importBusybox(engineSocketOf(lab.host(staging)), [])
    assert.match(await lab.run(`${deploy} lost`, { code: 1 }), /--context skep .*\n.*--context staging /)
    assert.deepEqual(await stacks(), ['first', ''])
  })

  step('a login to production does not carry a deployment to staging', async () => {
    await pause()
    await lab.run(`skep status -H ssh://production; ${deploy} -H ssh://staging second`)
    assert.deepEqual(await stacks(), ['first', 'second'])
    assert.deepEqual(await onBoth("docker images --quiet 'second*' | uniq | wc -l"), ['0\n', '1\n'])
    // Control.
    await lab.run(`${naively}; skep status -H ssh://production; ${deploy} -H ssh://staging stray`)
    assert.deepEqual(await stacks(), ['first stray', 'second'])
  })

  step('a context refuses a tunnel that leads to another swarm', async () => {
    await pause()
    setTunnels({ production, staging: production })
    for (const line of [`${deploy} wrong`, 'skep swarm recover --force'])
      assert.match(await lab.run(`${line} --context staging`, { code: 1 }), /not a known manager/)
    assert.deepEqual(await stacks(), ['first stray', 'second'])
    // Control: a URL knows no swarm.
    await lab.run(`${deploy} -H ssh://staging wrong`)
    assert.deepEqual(await stacks(), ['first stray wrong', 'second'])
    setTunnels({ production, staging })
  })

  step('a build passes "ufw limit ssh" while the dashboard has many logs open', async () => {
    await pause()
    const build = `~/with-logs ${deploy} --context staging --build third`
    const output = await lab.run(build)
    assert.match(output, new RegExp(`data-target=.*--context.*staging.*\n${openLogs} logs are open`))
    assert.doesNotMatch(output, /refused/)
    // Control: sessions alone need too many logins.
    await lab
      .host(staging)
      .run('echo DisableForwarding yes >/etc/ssh/sshd_config.d/lab.conf; systemctl reload ssh')
    await pause()
    assert.match(
      await lab.run(build, { code: 1 }),
      /Session open refused[^]*skep deploy: .*ssh cannot log in/,
    )
  })

  step('a swarm that is down does not lead to the other one', async () => {
    await pause()
    const host = lab.host(staging)
    await host.run('skep host add --yes --context other root@10.201.0.1')
    await host.run("systemctl stop 'skepd*'")
    assert.match(await lab.run('skep label a=b --context staging', { code: 1 }), /skepd does not respond/)
    assert.match(await host.run('! skep label a=b'), /^Swarm: unix:/)
    assert.doesNotMatch(await lab.run('skep label --context skep'), /a=b/)
  })
})
