// `skep.failover` on two servers with a third vote. `FailoverShop` fails a seed with two writers, or a start on old files.
import assert from 'node:assert/strict'
import { history, injectFault, type Play } from './failover-history.js'
import { delayMs, type FailoverShop } from './failover-shop.js'
import type { Machine } from './machine.js'

const outages = [
  'power loss',
  'isolation',
  'no incoming packets',
  'no outgoing packets',
  'kill',
  'suspension',
]

function twoServers(name: string, play: Play): void {
  history(name, play, ['manager', 'witness'])
}

function otherServer({ cluster, dataNode }: FailoverShop): Machine {
  return cluster.machines.find((machine) => machine !== dataNode && !machine.witness) ?? assert.fail()
}

/** Restarts the other server's skepd if it leads. Then makes a backup, so that the database can fail over. */
async function prepare(shop: FailoverShop, leader: Machine): Promise<void> {
  const { cluster } = shop
  const former = cluster.leader ?? assert.fail()
  if (former !== leader) {
    await former.node?.stop('daemon')
    former.kill()
    await cluster.start(former)
    await shop.until('the handover', () => cluster.leader === leader)
  }
  await shop.backUp()
  await shop.until('the lease', () => shop.manager.view.localVolumes.list().some(({ lease }) => lease))
}

/** Drops the packets between the servers. Both still reach the third vote. */
function partition(shop: FailoverShop): () => void {
  const { cut } = shop.cluster.network
  const [one, other] = [shop.dataNode.address, otherServer(shop).address]
  cut.add(`${one}>${other}`).add(`${other}>${one}`)
  return () => cut.clear()
}

for (const role of ['leader', 'follower']) {
  twoServers(`the database leaves a lost ${role}, and goes back at the next outage`, async (shop) => {
    for (const fault of outages) {
      const [old, other] = [shop.dataNode, otherServer(shop)]
      await prepare(shop, role === 'leader' ? old : other)
      const repair = injectFault(shop, fault, old)
      await shop.untilLeft(old)
      await repair()
      await shop.settle()
      assert.equal(shop.dataNode, other, fault)
    }
  })

  twoServers(`the database keeps running when the other server, the ${role}, is lost`, async (shop) => {
    for (const fault of outages) {
      const other = otherServer(shop)
      await prepare(shop, role === 'leader' ? other : shop.dataNode)
      const repair = injectFault(shop, fault, other)
      await shop.wait(2 * delayMs)
      await repair()
      await shop.settle()
      assert.equal(shop.starts.length, 1, fault)
    }
  })

  twoServers(`in a partition, the database of the ${role} ends up on the side of the vote`, async (shop) => {
    await prepare(shop, role === 'leader' ? shop.dataNode : otherServer(shop))
    const old = shop.dataNode
    const heal = partition(shop)
    await shop.wait(3 * delayMs)
    const winner = shop.cluster.leader
    assert.deepEqual(shop.writers, [winner])
    heal()
    await shop.settle()
    assert.deepEqual(shop.starts, winner === old ? [old] : [old, winner])
  })
}
