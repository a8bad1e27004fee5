import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { ImageLab, imageStores } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables')
const create = 'service create -d --no-resolve-image --network app --stop-signal KILL'
const published = [8080, 8081, 8082]

test('containers end while skepd is away', { skip, concurrency: true }, async (t) => {
  const runs = [imageStores.classic, imageStores.containerd].map((options) =>
    t.test(options.engine, { concurrency: false }, async (t) => {
      const lab = await ImageLab.start([options])
      t.after(() => lab.stop())
      const [host, { skepd }] = [lab.hosts.host(1), lab.cluster.node(1)]
      const { outside } = lab.hosts
      const addressOf = async (id: string) =>
        /inet (172\.[\d.]+)/.exec(await host.shellIn(id, 'ip -o addr'))?.[1] ?? assert.fail('no address')
      /** Connects from the same port each time, and returns the response. */
      const retry = (port: number) =>
        outside.exec(
          'sh',
          '-c',
          `curl -s -m 1 --local-port 2${port} telnet://${host.address}:${port} </dev/null; true`,
        )

      await lab.on(1, 'network create -d overlay --attachable app')
      const once = `${create} --restart-condition none`
      await lab.on(1, `${once} --name mesh -p 8080:80 whoami`)
      await lab.on(1, `${once} --name direct -p mode=host,published=8081,target=80 whoami`)
      const plain = (await lab.on(1, 'run -d --network app -p 8082:80 whoami')).trim()
      for (const port of published) await eventually(`port ${port}`, () => outside.ask(host.address, port))
      // Tasks get random addresses on the host, but the engine gives other containers the lowest that is free.
      const address = await addressOf(plain)

      await skepd.kill()
      const ids = (await host.docker.ok('ps -q')).trim().split('\n').join(' ')
      await host.exec(
        'sh',
        '-c',
        `kill -9 $(docker -H unix://${host.socketPath} inspect -f {{.State.Pid}} ${ids})`,
      )
      // The engine tries to tell its network plugin for minutes, and then frees the addresses anyway.
      await eventually('the engine to give up', async () => (await host.docker.ok('ps -q')) === '')
      assert.deepEqual(await Promise.all(published.map(retry)), ['', '', ''])
      await skepd.restart()

      await t.test('a client that retries does not reach the next container at the address', async () => {
        await eventually('a leader', () => lab.on(1, 'node ls'))
        const next = await lab.on(1, 'run -d --network app --hostname private whoami')
        assert.equal(await addressOf(next.trim()), address)
        assert.deepEqual(await Promise.all(published.map(retry)), ['', '', ''])
      })

      await t.test('control: one such entry lets the client in', async () => {
        const client = '10.201.0.254'
        const entry = `-t 60 -p tcp --state SYN_SENT -s ${client} --sport 28089`
        await host.exec(
          'sh',
          '-ec',
          `conntrack -I ${entry} -d ${host.address} --dport 8089 --dst-nat ${address}:80 -u SEEN_REPLY
           ip netns exec sk-gateway conntrack -I ${entry} -d ${address} --dport 80 -u SEEN_REPLY`,
        )
        assert.match(await retry(8089), /^private/)
      })

      await t.test('their interfaces are deleted, and their host ports are free', async () => {
        await eventually('no loose interface', async () => !(await host.exec('ip', 'link')).includes('skc'))
        await lab.on(1, 'run -d --network app -p 8081:80 -p 8082:80 whoami')
        for (const port of [8081, 8082])
          await eventually(`port ${port}`, () => outside.ask(host.address, port))
      })
    }),
  )
  await Promise.all(runs)
})
