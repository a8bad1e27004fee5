import assert from 'node:assert/strict'
import { eventually } from '../../lib/eventually.js'
import { succeeded, type SiteBed } from '../../lib/labs/site-bed.js'

/** A server that listens only on the address of its host name, as Next.js does. */
export const onOwnName =
  'mkdir -p /www; echo own >/www/index.html; exec httpd -f -h /www -p "$(hostname -i):3000"'

/** Starts such a server on every host. @returns a check that the proxy, the mesh and peers reach each task. */
export async function serveOnOwnName(bed: SiteBed): Promise<() => Promise<void>> {
  await bed.docker('network create -d overlay own')
  const create = 'service create -d --name own --mode global --network own -p 3000:3000 --stop-signal KILL'
  const labels = '-l skep.http=own.test:3000 -l skep.http.tls=off'
  succeeded(await bed.swarm.at(bed.via).run([...`${create} ${labels} site sh -c`.split(' '), onOwnName]))
  return async () => {
    await eventually('three tasks that serve', async () =>
      (await bed.sites()).some(({ url, tasks }) => url === 'http://own.test' && tasks === bed.hosts.length),
    )
    for (const host of bed.hosts) {
      const container = await bed.swarm.taskOf('own', host)
      const inside = async (script: string) =>
        succeeded(await host.docker.run(['exec', container, 'sh', '-c', script]))
      const address = (await inside('hostname -i')).trim()
      assert.match(address, /^[\d.]+$/, `one address on ${host.name}`)
      const peer = await bed.swarm.taskOf('own', bed.via)
      await eventually('its peer to reach it', async () => {
        const page = await bed.via.docker.run([
          'exec',
          peer,
          'sh',
          '-c',
          `echo 'GET / HTTP/1.0\n' | timeout 2 nc ${address} 3000`,
        ])
        return page.stdout.endsWith('own\n')
      })
      // Both balance in turn, so three requests in a row reach every task.
      await eventually(`every task through ${host.name}`, async () => {
        for (const url of ['http://own.test', 'http://own.test:3000'])
          assert.equal(await bed.curl(host, '-m', '5', url, url, url), 'own\n'.repeat(3), url)
        return true
      })
    }
  }
}
