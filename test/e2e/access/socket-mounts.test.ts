import assert from 'node:assert/strict'
import { chmodSync, chownSync, rmSync } from 'node:fs'
import { after, before, suite, test } from 'node:test'
import { relaySource } from '../../../src/worker/executor/socket-mounts/sources.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { needs } from '../../lib/needs.js'
import { socketClient } from '../../lib/clients/socket-client.js'
import { NetworkBed } from '../../lib/labs/network-bed.js'

const socket = '/var/run/docker.sock'
const idle = '--stop-signal KILL whoami sleep 10000'
const fromSkep = /"Name":"Skep"/
const skip = needs('cli', 'engine', 'podman', 'netns', 'nftables')

/** Returns the response or error that a container gets from a socket. It works while skepd is down. */
async function get(host: Host, container: string, target = socket, path = '/version'): Promise<string> {
  const { stdout, stderr } = await host.docker.run(['exec', container, ...socketClient(target, path)])
  return stdout + stderr
}

suite("containers that mount the engine's socket", { skip }, () => {
  let bed: NetworkBed
  const onAll = (check: (host: Host) => Promise<void>) => Promise.all(bed.hosts.all.map(check))

  before(async () => {
    bed = await NetworkBed.create()
    const mount = `--mount type=bind,source=${socket},target=${socket},readonly`
    await bed.manager.ok(
      `service create -d --no-resolve-image --name agent --mode global --restart-delay 0s ${mount} ${idle}`,
    )
  })
  after(() => bed?.stop())

  test('a task reaches Skep on every engine, and every node shows the path that the user gave', async () => {
    await onAll(async (host) => {
      const task = await bed.taskOf('agent', host)
      assert.match(await get(host, task), fromSkep)
      for (const docker of [bed.at(host), bed.manager]) {
        const inspected = await eventually('the manager to know the container', () =>
          docker.ok(`container inspect ${task}`),
        )
        assert.match(inspected, /"Source": "\/var\/run\/docker.sock"/)
        assert.doesNotMatch(inspected, /socket-mounts/)
      }
      assert.equal(await bed.at(host).ok('ps --no-trunc --format {{.Mounts}}'), `${socket}\n`)
    })
  })

  test("a task on a manager lists services, and sees the manager's real address", async () => {
    const host = bed.hosts.host(1)
    const task = await bed.taskOf('agent', host)
    assert.match(await get(host, task, socket, '/services'), /"Name":"agent"/)
    assert.match(await get(host, task, socket, '/nodes/node-1'), /"State":"ready","Addr":"10.201.0.1"/)
  })

  test('any path of either socket works at any target, with the owner and mode of the original', async () => {
    await onAll(async (host) => {
      chownSync(host.socketPath, 0, 1234)
      chmodSync(host.socketPath, 0o620)
      const mounts = [
        '-v /run/docker.sock:/short:ro',
        `--mount type=bind,source=${host.socketPath},target=/engine`,
        `-v ${bed.skepd(host).socketPath}:/skepd`,
      ]
      await bed.at(host).ok(`run -d --name box --network none --restart always ${mounts.join(' ')} ${idle}`)
      for (const target of ['/short', '/engine', '/skepd'])
        assert.match(await get(host, 'box', target), fromSkep)
      assert.equal(await host.docker.ok('exec box stat -c %u:%g:%a /engine /skepd'), '0:1234:620\n0:0:600\n')
      assert.match(await bed.at(host).ok('inspect box'), /"\/run\/docker.sock:\/short:ro/)
    })
  })

  test('a copy made from inspect works, and so does --volumes-from', async () => {
    const host = bed.hosts.host(2)
    const [{ Config, HostConfig }] = (await bed.at(host).json('inspect box')) as [
      { Config: object; HostConfig: object },
    ]
    await bed.skepd(host).request('POST', '/containers/create?name=copy', { body: { ...Config, HostConfig } })
    await bed.at(host).ok('start copy')
    await bed.at(host).ok(`run -d --name heir --volumes-from box ${idle}`)
    for (const name of ['copy', 'heir']) assert.match(await get(host, name, '/short'), fromSkep)
    assert.doesNotMatch(await bed.at(host).ok('inspect copy heir'), /socket-mounts/)
    await bed.at(host).ok('rm -f copy heir')
  })

  test('malformed mounts get 400', async () => {
    for (const HostConfig of [{ Binds: [1] }, { Binds: socket }, { Mounts: [null] }]) {
      const body = { Image: 'whoami', HostConfig }
      assert.equal(
        (await bed.skepd(bed.hosts.host(2)).request('POST', '/containers/create', { body })).status,
        400,
      )
    }
  })

  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    test(`after ${signal}, a request waits for the next skepd`, async () => {
      const host = bed.hosts.host(1)
      await bed.skepd(host).kill(signal)
      await host.docker.ok('exec box rm /dev/shm/sent')
      const response = get(host, 'box', '/skepd', '/services')
      await eventually('the request', () => host.docker.ok('exec box ls /dev/shm/sent'))
      await bed.skepd(host).restart()
      assert.match(await response, /"Name":"agent"/)
    })
  }

  test('a task whose relay is lost is replaced', async () => {
    await onAll(async (host) => {
      const old = await bed.taskOf('agent', host)
      rmSync(relaySource(bed.skepd(host).dataRoot, socket))
      await eventually('a new task', async () => (await bed.taskOf('agent', host)) !== old)
      assert.match(await get(host, await bed.taskOf('agent', host)), fromSkep)
    })
  })

  test('a container gets its socket back if the engine starts before skepd after a reboot', async () => {
    const host = bed.hosts.host(2)
    await bed.at(host).ok('swarm leave')
    await host.reboot()
    await host.startEngine()
    assert.match(await get(host, 'box', '/short'), /Connection refused/)
    await bed.skepd(host).restart()
    await eventually('the socket to work', async () => fromSkep.test(await get(host, 'box', '/short')))
  })
})
