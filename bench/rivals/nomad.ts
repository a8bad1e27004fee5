import assert from 'node:assert/strict'
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { second } from '../../src/model/text/duration.js'
import { eventually } from '../../test/lib/eventually.js'
import type { Host } from '../../test/lib/hosts/host.js'
import type { Hosts } from '../../test/lib/hosts/hosts.js'
import { condaProgram } from '../../test/lib/images/packages.js'
import {
  database,
  environmentOf,
  traefikFlags,
  traefikLabels,
  traefikPath,
  type Orchestrator,
  type Release,
} from './orchestrator.js'

/** Nomad with its own service discovery. Each agent is a server and a client. */
export function nomad(hosts: Hosts): Orchestrator {
  const program = condaProgram('nomad', '1.11')
  const { address, dir } = hosts.host(1)
  const cli = (...args: string[]) =>
    hosts.outside.exec('env', '-i', `NOMAD_ADDR=http://${address}:4646`, program, ...args)
  const run = async (ID: string, Type: 'service' | 'system', group: object, ...flags: string[]) => {
    const file = join(dir, `${ID}.json`)
    writeFileSync(file, JSON.stringify({ Job: { ID, Type, TaskGroups: [{ Name: ID, ...group }] } }))
    await cli('job', 'run', '-json', ...flags, file)
  }
  const resume = async (host: Host) => {
    host.spawn('nomad', 'env', [
      '-i',
      `PATH=${process.env['PATH']}`,
      join(host.dir, 'nomad'),
      'agent',
      '-config',
      join(host.dir, 'agent.hcl'),
    ])
    await eventually(`Nomad on ${host.name}`, async () =>
      new RegExp(`${host.name} .* ready`).test(await cli('node', 'status')),
    )
  }
  return {
    processes: 'nomad',
    async start() {
      for (const host of hosts.all) {
        // Hosts that share the program's pages would have a lower PSS.
        copyFileSync(program, join(host.dir, 'nomad'))
        writeFileSync(join(host.dir, 'agent.hcl'), agentConfig(host, hosts.all))
      }
      await Promise.all(hosts.all.map(resume))
      const provider = ['exposedbydefault=false', 'watch=true', 'stale=true'].map(
        (flag) => `--providers.nomad.${flag}`,
      )
      const proxy = {
        command: 'traefik',
        args: [...traefikFlags, ...provider],
        network_mode: 'host',
        volumes: [`${traefikPath()}:/bin/traefik`],
      }
      await run(
        'proxy',
        'system',
        { Tasks: [task('site', proxy)], RestartPolicy: { Delay: second } },
        '-detach',
      )
    },
    resume,
    async leader() {
      const leader = await hosts.outside.exec(
        'curl',
        '-sSf',
        '--noproxy',
        '*',
        `${address}:4646/v1/status/leader`,
      )
      return (
        hosts.all.find((host) => leader.includes(`${host.address}:`)) ?? assert.fail('Nomad has no leader')
      )
    },
    deploy: (release) => run('web', 'service', webGroup(release)),
    startDatabase: (host) =>
      run('db', 'service', {
        Affinities: [{ LTarget: '${node.unique.name}', Operand: '=', RTarget: host.name, Weight: 100 }],
        Update: { MinHealthyTime: second },
        Networks: [{ DynamicPorts: [{ Label: 'sql', To: 5432 }] }],
        Services: [{ Name: 'db', Provider: 'nomad', PortLabel: 'sql' }],
        Tasks: [
          task(
            'postgres',
            { ports: ['sql'], mount: [{ type: 'volume', source: 'db', target: database.directory }] },
            database.environment,
          ),
        ],
      }),
  }
}

/** Nomad always pulls the tag `latest`, so the images have a second one. */
function task(image: string, config: object, Env = {}) {
  return {
    Name: image,
    Driver: 'docker',
    Config: { image: `${image}:1`, ...config },
    Env,
    Resources: { MemoryMB: 512 },
  }
}

/** Nomad restarts the site when the database's address changes. */
const databaseTemplate = {
  EmbeddedTmpl: '{{ range nomadService "db" }}DATABASE={{ .Address }}:{{ .Port }}\n{{ end }}',
  DestPath: 'local/env',
  Envvars: true,
}

/** Without the canary and the shutdown delay, an update loses requests. */
function webGroup(release: Release) {
  // The engine also runs the image's check, as for the others. Nomad cannot use its result.
  const check = { Type: 'http', Path: '/health', Interval: 2 * second, Timeout: second }
  return {
    Count: release.replicas,
    Spreads: [{ Attribute: '${node.unique.name}', Weight: 100 }],
    Update: { MaxParallel: 1, Canary: 1, AutoPromote: true, AutoRevert: true, MinHealthyTime: second },
    ShutdownDelay: second,
    Networks: [{ DynamicPorts: [{ Label: 'http', To: 8080 }] }],
    Services: [{ Name: 'web', Provider: 'nomad', PortLabel: 'http', Tags: traefikLabels, Checks: [check] }],
    Tasks: [
      {
        ...task('shop', { ports: ['http'] }, environmentOf(release)),
        Templates: release.usesDatabase ? [databaseTemplate] : [],
      },
    ],
  }
}

const agentConfig = (host: Host, all: readonly Host[]) => `
data_dir = "${host.dir}/nomad-data"
disable_update_check = true
advertise {
  http = "${host.address}"
  rpc = "${host.address}"
  serf = "${host.address}"
}
server {
  enabled = true
  bootstrap_expect = ${all.length}
  # By default, a new leader waits five minutes for a silent node. Skep's waits 20 seconds.
  failover_heartbeat_ttl = "20s"
  server_join {
    retry_join = ${JSON.stringify(all.map(({ address }) => address))}
    retry_interval = "1s"
  }
}
client {
  enabled = true
  network_interface = "eth0"
  preferred_address_family = "ipv4"
  options = {
    "driver.allowlist" = "docker"
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
  }
}
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
plugin "docker" {
  config {
    volumes { enabled = true }
    gc { image = false }
  }
}
`
