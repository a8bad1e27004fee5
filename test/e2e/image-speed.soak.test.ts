import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { eventually } from '../lib/eventually.js'
import { ImageLab, localFlags, shell } from '../lib/image-lab.js'
import { growthMb } from '../lib/memory.js'
import { needs } from '../lib/needs.js'

const skip = needs('cli', 'engine', 'current-docker', 'nftables')

suite('the speed of image copies', { skip }, () => {
  let lab: ImageLab

  before(async () => {
    lab = await ImageLab.start([1, 2, 3].map(() => ({ engine: 'docker-current' })))
  })
  after(() => lab?.stop())

  const targets = [2, 3]
  const docker = (node: number) => `docker -H unix://${lab.hosts.host(node).socketPath}`

  async function timed(work: () => Promise<unknown>): Promise<number> {
    await shell(`sync -f ${lab.hosts.host(1).dir}`)
    const startMs = performance.now()
    await work()
    return Math.round(performance.now() - startMs)
  }

  async function timeSaveAndLoad(): Promise<number> {
    const tookMs = await timed(() =>
      Promise.all(targets.map((node) => shell(`${docker(1)} save large | ${docker(node)} load -q`))),
    )
    await Promise.all(targets.map((node) => shell(`${docker(node)} rmi large`)))
    return tookMs
  }

  test('500 MB reach two nodes in 1.5 times the time of save and load, with little memory and no election', async (t) => {
    const { nodes } = lab.cluster
    const logged = (text: string) => nodes.flatMap(({ skepd }) => skepd.log().split(text).slice(1)).length
    await lab.build(1, 'large', 'head -c 500M /dev/urandom')
    const leaderships = logged('this manager leads the swarm')
    // Measure the baseline before and after, because the machine's load changes.
    const beforeMs = await timeSaveAndLoad()
    let skepMs = 0
    const growth = await growthMb(
      nodes.map(({ skepd }) => skepd.pid),
      async () => {
        skepMs = await timed(async () => {
          await lab.on(1, `service create -d --name large --mode global ${localFlags} large`)
          await eventually('both copies', () => logged('copied an image') === 2)
        })
      },
    )
    const elections = logged('this manager leads the swarm') - leaderships
    await lab.on(1, 'service rm large')
    await lab.build(1, 'large', 'head -c 500M /dev/urandom')
    const afterMs = await timeSaveAndLoad()
    const ratio = skepMs / ((beforeMs + afterMs) / 2)
    const result = `Skep ${skepMs} ms, save | load ${beforeMs} and ${afterMs} ms, ratio ${ratio.toFixed(2)}; extra MB in source and targets: ${growth.join(', ')}; elections: ${elections}`
    t.diagnostic(result)
    assert.equal(leaderships, 1)
    assert.ok(ratio <= 1.5 && Math.max(...growth) < 100 && elections === 0, result)
  })
})
