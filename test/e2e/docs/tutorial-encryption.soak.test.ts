// The tutorial's servers, with the third one behind NAT. A capture between them looks for clear text.
import assert from 'node:assert/strict'
import { appendFileSync } from 'node:fs'
import { after, before, suite } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'
import { startCapture } from '../../lib/network/capture.js'
import { giveImages, timeoutMs } from './drill.js'

const natAddress = '10.201.0.103'
const markers = ['marker-dns', 'marker-https', 'marker-port', 'marker-sql']

/** Each node gets a task that talks to the database as soon as it starts. Its image exists only in the swarm. */
const services = `
  talker:
    build: app
    init: true
    environment: { PGHOST: db, PGUSER: postgres, PGPASSWORD: $PASSWORD, PGCONNECT_TIMEOUT: 2 }
    entrypoint:
      - sh
      - -c
      - while sleep 1; do psql -Atc "select 'marker-sql'"; timeout 1 /opt/busybox nslookup marker-dns.test db; done
    healthcheck: { disable: true }
    deploy: { mode: global }

  open:
    image: busybox
    command: httpd -f -p 80 -h /etc
    stop_signal: SIGKILL
    ports: ['8081:80']
    deploy: { placement: { constraints: [node.hostname == host-1] } }
`

suite('the servers of the tutorial send no clear text', { skip }, () => {
  let lab: TutorialLab
  let endCapture: () => Promise<readonly string[]>
  const step = labSteps(() => lab)

  const visit = (number: number) =>
    `curl -fsS -m 2 --cacert ${lab.pebble.rootFile} --connect-to ::10.201.0.${number}: -H 'Cookie: marker-https' https://hello.test`
  const askPort = (number: number) => `curl -fsS -m 2 'http://10.201.0.${number}:8081/hostname?marker-port'`
  /** Waits until all four markers have travelled from this host. */
  const talksFrom = (number: number) =>
    eventually(`host ${number} to serve and to talk`, async () => {
      await lab.run(`${visit(number)} && ${askPort(number)}`)
      const log = await lab.host(number).run('docker logs --since 10s $(docker ps -qf name=hello_talker)')
      return (log.match(/^marker-sql$/gm)?.length ?? 0) >= 2
    })

  before(async () => {
    lab = await TutorialLab.create()
    lab.masquerade([3], natAddress)
    await Promise.all(lab.hosts.map(giveImages))
  })
  after(() => lab?.stop())

  step('one server needs no tunnel', async () => {
    await lab.copyExample()
    appendFileSync(`${lab.project}/production.yaml`, services)
    await lab.run(
      'echo nameserver 10.201.0.254 >~/resolv.conf && mount --bind ~/resolv.conf /etc/resolv.conf',
    )
    await lab.run(`${lab.commandOf('skep host add')} --yes`)
    await lab.deployProduction()
    assert.equal(await lab.run('skep label | grep encrypt'), 'skep.encrypt=on\n')
    assert.doesNotMatch(await lab.host(1).run('ip link; ps -eo comm'), /skwg|wireguard/)
  })

  step('two servers join, and the one behind NAT stays a worker', async () => {
    endCapture = await startCapture(lab.laptop, markers)
    const requests = [1, 2, 3].flatMap((number) => [visit(number), askPort(number)]).join('; ')
    lab.laptop.spawn('visitor', 'sh', ['-c', `while sleep 1; do ${requests}; done >/dev/null 2>&1`])
    await lab.run(lab.commandOf('for host').replace('for ip in', `for ip in ${natAddress}`))
    const output = await lab.run('skep host add admin@10.201.0.2 admin@10.201.0.3 --yes', { timeoutMs })
    assert.match(output, /admin@10.201.0.3: stays a worker: .* cannot connect to 10.201.0.3:2377/)
    assert.equal(await lab.run('docker --context skep node ls -qf role=manager | wc -l'), '1\n')
    // The cookie must cross between two hosts behind the HTTPS proxy.
    const update = 'docker --context skep service update --detach --no-resolve-image --constraint-add'
    await lab.run(`${update} node.hostname==host-2 hello_proxy && ${update} node.hostname==host-1 hello_app`)
    for (const number of [2, 3]) await talksFrom(number)
  })

  step('the servers reboot', async () => {
    for (const number of [3, 1]) {
      await lab.host(number).reboot()
      await talksFrom(3)
    }
    await talksFrom(2)
  })

  step('a volume move, a backup, logs and exec work behind NAT', async () => {
    await lab.run('skep volume move hello_data host-3', { timeoutMs })
    await talksFrom(2)
    assert.match(await lab.run('skep backup now hello', { timeoutMs }), /hello_data +host-3 .* ok/)
    await talksFrom(2)
    assert.match(await lab.run('skep logs hello_db'), /ready to accept connections/)
    assert.match(
      await lab.run("skep exec -T hello_db psql -AtU postgres -c 'select count(*) from visits'"),
      /^[1-9]/m,
    )
  })

  step('the capture has found no marker, and finds all of them with skep.encrypt=off', async () => {
    assert.deepEqual(await endCapture(), ['WireGuard'])
    await lab.run('skep volume move hello_data host-1 --replace', { timeoutMs })
    await lab.run('docker --context skep node update --availability drain host-3')
    await lab.run('skep label skep.encrypt=off')
    await eventually('the control to find all markers', async () => {
      const endControl = await startCapture(lab.laptop, markers)
      await talksFrom(2)
      await lab.run(`for _ in 1 2 3; do ${visit(1)}; ${visit(2)}; sleep 1; done`)
      const found = await endControl()
      return markers.every((marker) => found.includes(marker))
    })
  })
})
