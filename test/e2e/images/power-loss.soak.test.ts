import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, before, suite, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { eventually } from '../../lib/eventually.js'
import { ImageLab, imageStores, localFlags } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import { firstSeed } from '../../sim/seeds.js'

const skip = needs('cli', 'engine', 'podman', 'nftables')
const [builder, receiver] = [1, 2]

for (const [index, [store, options]] of Object.entries(imageStores).entries()) {
  suite(`a power loss during the copy of an image, on the store ${store}`, { skip }, () => {
    let lab: ImageLab
    let count = 0

    before(async () => {
      lab = await ImageLab.start(
        [builder, receiver].map(() => ({ ...options, diskMb: 1000 })),
        'worker',
      )
    })
    after(() => lab?.stop())

    /** Deploys an image with a new large layer, and has `interrupt` cut the power. Both nodes must then run it. */
    async function survives(interrupt: (service: string) => Promise<unknown>): Promise<void> {
      const name = `app-${++count}`
      await lab.build(builder, name, name, { large: `head -c ${20_000_000 + count} /dev/urandom` })
      await lab.on(
        builder,
        `service create -d --name ${name} --mode global --network host ${localFlags} ${name}`,
      )
      await interrupt(name)
      for (const node of [builder, receiver]) await lab.runs(node, name, name)
      await eventually(
        'both storage nodes',
        async () => (await lab.stored(receiver, 'index')).length === count,
      )
      assert.deepEqual(await lab.stored(receiver, 'unflushed'), [])
      await lab.on(
        builder,
        `service update -d --no-resolve-image --constraint-add node.hostname==none ${name}`,
      )
    }

    test('of the receiver, when the engine has the layers and has not flushed them', async () => {
      const host = lab.hosts.host(receiver)
      const script = `#!/bin/sh\n${lab.stopDiskCommand(receiver)} && touch /run/stopped && sleep 999\n`
      writeFileSync(host.path('/run/sync'), script, { mode: 0o755 })
      await host.exec('mount', '--bind', '/run/sync', '/usr/bin/sync')
      await survives(async () => {
        await eventually('the flush', () => host.exec('ls', '/run/stopped'))
        await lab.losePower(receiver)
      })
    })

    test('of the receiver, just after its task has started', () =>
      survives(async (name) => {
        await lab.runs(receiver, name, name)
        await lab.losePower(receiver, async () => {
          // A control: Podman cannot list its containers until the agent has removed the damaged one.
          const { text } = await lab.hosts.host(receiver).request('GET', '/containers/json?all=1')
          assert.equal(text.includes('getting graph driver info'), store === 'podman', text)
        })
      }))

    // Every store gets the two worst moments. The seed chooses the one that gets the other cases too.
    if (index !== firstSeed % Object.keys(imageStores).length) return

    test('of the builder, just after the request', () => survives(() => lab.losePower(builder)))

    test(`of the receiver, at random moments (seed ${firstSeed})`, async () => {
      const random = seededRandom(firstSeed)
      for (let round = 0; round < 2; round++)
        await survives(async (name) => {
          // The second round waits for the engine's first request.
          const hasBegun = async () =>
            (await lab.stored(receiver, 'unflushed')).length > 0 ||
            (await lab.on(receiver, `ps -q --filter name=${name}`)) !== ''
          if (round > 0) await eventually('the pull', hasBegun)
          await setTimeout(random() * 400)
          await lab.losePower(receiver)
        })
    })

    test('control: the same power loss destroys an image that the engine has loaded without a flush', async () => {
      const [from, host] = [lab.hosts.host(builder), lab.hosts.host(receiver)]
      const names = ['flushed', 'unflushed']
      for (const [at, name] of names.entries())
        await lab.build(builder, name, name, { large: `head -c ${1_000_000 + at} /dev/urandom` })
      const load = (name: string) =>
        `docker -H unix://${from.socketPath} save ${name} | docker -H unix://${host.socketPath} load`
      await host.exec('sh', '-euc', `${load('flushed')}; sync; ${load('unflushed')}`)
      await lab.losePower(receiver, async () => {
        for (const name of names) {
          const { stdout, stderr } = await host.docker.run(
            `run --pull never --network host ${name} md5sum -c /sum`.split(' '),
          )
          assert.equal(stdout.includes('OK'), name === 'flushed', `${name}: ${stdout}${stderr}`)
        }
      })
    })
  })
}
