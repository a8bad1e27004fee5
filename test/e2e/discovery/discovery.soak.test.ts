import assert from 'node:assert/strict'
import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { after, before, suite, test } from 'node:test'
import { discoveryDirectory, relaySource } from '../../../src/worker/executor/socket-mounts/sources.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { needs } from '../../lib/needs.js'
import { socketClient } from '../../lib/clients/socket-client.js'
import { NetworkBed } from '../../lib/labs/network-bed.js'

const socket = '/var/run/docker.sock'
const create = 'service create -d --no-resolve-image --mode global --stop-signal KILL'
const label = 'skep.api=discover'
const idle = 'whoami sleep 10000'
const skip = needs('cli', 'engine', 'podman', 'netns', 'nftables')

suite('tasks with skep.api=discover, on every engine', { skip }, () => {
  let bed: NetworkBed
  const onAll = (check: (host: Host) => Promise<void>) => Promise.all(bed.hosts.all.map(check))

  /** Returns the response or error that a container gets from its socket. It works while skepd is down. */
  async function get(host: Host, container: string, path: string, user = '0'): Promise<string> {
    const { stdout, stderr } = await host.docker.run([
      'exec',
      '-u',
      user,
      container,
      ...socketClient('/api', path),
    ])
    return stdout + stderr
  }
  const becomes = (host: Host, path: string, response: RegExp) =>
    eventually(`${response} on ${host.name}`, async () =>
      response.test(await get(host, await bed.taskOf('proxy', host), path)),
    )

  before(async () => {
    bed = await NetworkBed.create()
    const mount = `--mount type=bind,source=${socket},target=/api,readonly`
    await bed.manager.ok(`${create} --name proxy --restart-delay 0s -e PASSWORD=hidden ${mount} ${idle}`)
  })
  after(() => bed?.stop())

  test('the label replaces the tasks, and every user in them can then only discover', async () => {
    await onAll(async (host) => void (await becomes(host, '/info', /200 OK/)))
    await bed.manager.ok(
      `service update -d --no-resolve-image --update-parallelism 0 --label-add ${label} proxy`,
    )
    await onAll(async (host) => {
      await becomes(host, '/info', /403 Forbidden/)
      const task = await bed.taskOf('proxy', host)
      for (const path of ['/services', '/tasks']) {
        const response = await get(host, task, path, '65534')
        assert.match(response, /"Image":"whoami/)
        assert.doesNotMatch(response, /hidden|sleep/)
      }
      assert.match(await bed.at(host).ok(`inspect ${task}`), /"Source": "\/var\/run\/docker.sock"/)
    })
  })

  test('a request waits for the next skepd, on a manager and on a worker', async () => {
    for (const host of bed.hosts.all.slice(0, 2)) {
      const task = await bed.taskOf('proxy', host)
      await bed.skepd(host).kill()
      await host.docker.ok(`exec ${task} rm /dev/shm/sent`)
      const response = get(host, task, '/services')
      await eventually('the request', () => host.docker.ok(`exec ${task} ls /dev/shm/sent`))
      await bed.skepd(host).restart()
      assert.match(await response, /"Name":"proxy"/)
      assert.match(await get(host, task, '/info'), /403 Forbidden/)
    }
  })

  test('a task whose relay is lost is replaced', async () => {
    const host = bed.hosts.host(2)
    const old = await bed.taskOf('proxy', host)
    rmSync(relaySource(bed.skepd(host).dataRoot, socket, discoveryDirectory))
    await eventually('a new task', async () => (await bed.taskOf('proxy', host)) !== old)
    await becomes(host, '/info', /403 Forbidden/)
  })

  test('a node rejects a task whose mounts lead to the full API in ways that the spec does not show', async () => {
    await onAll(async (host) => {
      symlinkSync('/run', host.path('/run/link'))
      mkdirSync(host.path('/run/alias'))
      await host.exec('mount', '--bind', '/run', '/run/alias')
      await host.docker.ok('volume create -o type=none -o o=bind -o device=/run old')
    })
    const mounts = {
      link: 'type=bind,source=/run/link',
      alias: 'type=bind,source=/run/alias',
      run: 'type=bind,source=/{{.Service.Name}}',
      volume: 'type=volume,source=old',
    }
    for (const [name, mount] of Object.entries(mounts)) {
      await bed.manager.ok(
        `${create} --name ${name} --restart-condition none -l ${label} --mount ${mount},target=/a ${idle}`,
      )
      await eventually(`all tasks of ${name} to be rejected`, async () => {
        const errors = await bed.manager.ok(`service ps --no-trunc --format {{.Error}} ${name}`)
        assert.equal(errors.match(/would let the task bypass/g)?.length, bed.hosts.all.length, errors)
        return true
      })
    }
  })
})
