// A host and the containers of its projects see each other at the addresses that they have.
import assert from 'node:assert/strict'
import { installFirewalls } from '../../../lib/hosts/firewalls.js'
import { importAppImage } from '../../../lib/images/app-images.js'
import type { Lab } from '../lab.js'
import { needs } from '../../../lib/needs.js'
import { playBesideCompose, type WrittenScene } from './play.js'

const [lan, gateway, subnet] = ['10.201.0.1', '10.77.0.1', '10.77.0.0/24']

const describeProject = (release: number, port: string, networks: string, rest: string) => `
x-common: &common { restart: always, stop_signal: KILL, environment: { RELEASE: ${release} }, networks: ${networks} }
services:
  web:
    <<: *common
    image: nginx
    configs: [{ source: site, target: /etc/nginx/conf.d/site.conf }]
    ports: ['${port}:80']
  client:
    <<: *common
    image: postgres
    entrypoint: sleep 9999
    extra_hosts: ['host.docker.internal:host-gateway']
    volumes: [{ type: tmpfs, target: /var/lib/postgresql/data }]
configs:
  site: { content: 'server { return 200 $$remote_addr; }' }
${rest}`

const inService = async (lab: Lab, project: string, service: string, command: string) =>
  (await lab.ok(`docker exec $(SCENE=${project} containers ${service}) ${command}`)).trim()
const fetchSource = (lab: Lab, place: string) =>
  lab.ok(`curl --silent --show-error --max-time 5 http://${place}/`)
const findGateway = async (lab: Lab, project: string, service: string) =>
  /default via (\S+)/.exec(await inService(lab, project, service, 'ip route'))?.[1]
const askSource = (host: string, port: number) =>
  `psql 'host=${host} port=${port} user=postgres connect_timeout=3' -Atc 'select host(inet_client_addr())'`

/** Starts a PostgreSQL in the host's network namespace, which admits one range. */
async function startDatabase(lab: Lab, address: string, port: number, admitted: string): Promise<void> {
  const script = `initdb --no-sync && echo host all all ${admitted} trust >$PGDATA/pg_hba.conf && exec postgres -h ${address} -p ${port}`
  const flags = `--name db-${port} --network host --user postgres --env PGDATA=/tmp/data --entrypoint sh`
  await lab.ok(`docker rm --force db-${port}; docker run --detach ${flags} postgres -c '${script}'`)
}

const allocated: WrittenScene = {
  title: 'the host arrives from the default gateway, and a task calls it from its own address',
  project: 'plain',
  files: (release) => ({ 'compose.yaml': describeProject(release, '8080', '[default]', '') }),
  afterBoot: (lab) => startDatabase(lab, '0.0.0.0', 5433, 'samenet'),
  async check(lab) {
    const ofWeb = await findGateway(lab, 'plain', 'web')
    for (const host of ['127.0.0.1', 'localhost']) assert.equal(await fetchSource(lab, `${host}:8080`), ofWeb)
    assert.equal(await fetchSource(lab, `${lan}:8080`), lan)
    assert.equal(await lab.outside.exec('curl', '--silent', `http://${lan}:8080/`), '10.201.0.254')

    const inClient = (command: string) => inService(lab, 'plain', 'client', command)
    const own = await inClient('hostname -i')
    for (const host of [`${ofWeb}`, lan, 'host.docker.internal'])
      assert.equal(await inClient(askSource(host, 5433)), own, host)
  },
}

const chosen: WrittenScene = {
  title: 'ufw and pg_hba.conf admit the subnet, and servers listen at its gateway address',
  project: 'fixed',
  files: (release) => ({
    'compose.yaml': describeProject(
      release,
      `${gateway}:8081`,
      '[back, front]',
      `networks: { back: { ipam: { config: [{ subnet: ${subnet} }] } }, front: {} }`,
    ),
  }),
  async afterBoot(lab) {
    await lab.ok(`ip address show to ${gateway} | grep inet`)
    await startDatabase(lab, `${gateway},${lan}`, 5434, subnet)
    await installFirewalls(lab.server(1).host)
    const rules = [`allow from ${subnet} to any port 5434,8081 proto tcp`, 'allow 5433/tcp', '--force enable']
    await lab.ok(rules.map((rule) => `/usr/local/sbin/ufw ${rule}`).join(' && '))
  },
  async check(lab) {
    const inClient = (command: string) => inService(lab, 'fixed', 'client', command)
    const own = /10\.77\.0\.\d+(?=\/24)/.exec(await inClient('ip address'))?.[0]
    for (const host of [gateway, lan]) assert.equal(await inClient(askSource(host, 5434)), own, host)
    await assert.rejects(inService(lab, 'plain', 'client', askSource(gateway, 5434)), /timeout expired/)

    await fetchSource(lab, `${gateway}:8081`)
    await inClient(`timeout 5 wget -qO- http://${gateway}:8081/`)
    await assert.rejects(fetchSource(lab, `${lan}:8081`), /connect/)
  },
}

async function prepare(lab: Lab): Promise<void> {
  for (const name of ['nginx', 'postgres'] as const) await importAppImage(lab.server(1).host.socketPath, name)
}

playBesideCompose(
  [allocated, chosen],
  prepare,
  needs('cli', 'engine', 'nftables', 'registry', 'conda', 'apt'),
)
