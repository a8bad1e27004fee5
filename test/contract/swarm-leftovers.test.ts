import assert from 'node:assert/strict'
import { open } from 'node:fs/promises'
import { afterEach, beforeEach, suite, test } from 'node:test'
import { removeLeftovers } from '../../src/migrate/host/leftovers.js'
import { HostCommandRunner, type CommandRunner } from '../../src/worker/dataplane/apply/command-runner.js'
import { Machine } from '../lib/hosts/machine.js'
import { needs } from '../lib/needs.js'
import { ScriptedKernel } from '../unit/worker/dataplane/scripted-kernel.js'

/** dockerd's names for the device and the namespace of one overlay network. */
const device = 'vx-001001-cti7y'
const namespace = '/run/docker/netns/1-cti7ydymgz'

suite("removing the leftovers of Docker's swarm", { skip: needs('nftables') }, () => {
  let machine: Machine
  const host = new HostCommandRunner()
  const programs: CommandRunner = { run: (program, args) => host.run(...machine.wrap(program, ...args)) }
  const addDevice = (name = device, id = 4097) =>
    machine.run(`ip link add ${name} type vxlan id ${id} dstport 4789`)

  beforeEach(async () => {
    machine = await Machine.boot('host')
    addDevice()
  })
  afterEach(() => machine.stop())

  async function assertFreesId(): Promise<void> {
    assert.throws(addDevice, /exists/)
    await removeLeftovers(programs, new ScriptedKernel())
    assert.doesNotThrow(addDevice)
  }

  test('frees the VXLAN ID of a device that a killed dockerd left on the host', assertFreesId)

  test('frees the VXLAN ID of a namespace that a process holds open', async (t) => {
    machine.run(`install -D /dev/null ${namespace}`)
    machine.run(`unshare --net=${namespace} true`)
    machine.run(`ip link set ${device} netns ${namespace} name vxlan0`)
    const held = await open(machine.path(namespace))
    t.after(() => held.close())
    await assertFreesId()
  })

  test("keeps a user's VXLAN devices", async () => {
    addDevice('vxlan0', 1)
    addDevice('vx-office', 2)
    await removeLeftovers(programs, new ScriptedKernel())
    assert.deepEqual(machine.run('ip -brief link show type vxlan').match(/^\S+/gm), ['vxlan0', 'vx-office'])
  })
})
