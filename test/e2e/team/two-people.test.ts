// An administrator builds on the manager's engine, and a deployer on that of the second host, which is in no swarm.
import assert from 'node:assert/strict'
import { symlinkSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { Laptop, managersOn } from '../../lib/hosts/laptop.js'
import { needs } from '../../lib/needs.js'

const composeFile = `name: shop
x-common: &common
  stop_signal: KILL
  secrets: [key, { source: key, target: open, mode: 0444 }]
  deploy: { update_config: { monitor: 1ms } }
services:
  web: { <<: *common, build: ., volumes: [data:/data] }
  root: { <<: *common, image: shop-web, user: root }
  weak: { <<: *common, image: shop-web, user: root, cap_drop: [ALL] }
volumes: { data: }
secrets: { key: { file: key.txt } }
`
const dockerfile = (release: string) => `FROM whoami
COPY passwd /etc/passwd
USER app
ENTRYPOINT []
CMD ["sleep", "1d"]
ENV RELEASE=${release}
`

test('two people take turns on one stack', { skip: needs('cli', 'engine', 'nftables') }, async (t) => {
  const hosts = await Hosts.create([{ engine: 'docker' }, { engine: 'docker' }])
  await hosts.startEngines()
  const cluster = await managersOn([hosts.host(1)])
  t.after(async () => {
    await cluster.stop()
    await hosts.stop()
  })
  symlinkSync(hosts.host(2).socketPath, hosts.outside.path('/run/docker.sock'))
  const laptop = new Laptop(hosts.outside)
  const admin = (line: string) => laptop.ok(`exec 2>&1; ${line}`)
  const deployer = (line: string) => admin(`unset DOCKER_HOST; export DOCKER_CONTEXT=bob; ${line}`)
  const checkOut = (release: string) => laptop.write('Dockerfile', dockerfile(release))
  const inTask = async (service: string, script: string, user = '') => {
    const { docker } = hosts.host(1)
    const id = (await docker.ok(`ps -q -f name=shop_${service}`)).trim()
    return (await docker.run(['exec', '-u', user, id, 'sh', '-c', script])).stdout.trim()
  }
  const release = () => inTask('web', 'echo $RELEASE')

  laptop.write('compose.yaml', composeFile)
  laptop.write('passwd', 'root:x:0:0::/:/bin/sh\napp:x:70:70::/:/bin/sh\n')
  laptop.write('key.txt', 'sesame', 0o600)
  checkOut('one')
  await admin(`chown 999 key.txt; skep deploy; skep label skep.access.listen=:2376
    skep user add bob --role deploy --stack shop --output /run/bob.dockercontext --yes
    docker context import bob /run/bob.dockercontext`)

  await t.test(
    "a private file's secret is for the service's user, or else for the file's owner",
    async () => {
      const read = (service: string, user: string, name = 'key') =>
        inTask(service, `cat /run/secrets/${name}`, user)
      assert.deepEqual([await read('web', ''), await read('web', '71')], ['sesame', ''])
      assert.deepEqual(
        [await read('root', ''), await read('root', '999'), await read('root', '71')],
        ['sesame', 'sesame', ''],
      )
      assert.equal(await read('weak', ''), 'sesame')
      assert.equal(await read('web', '71', 'open'), 'sesame')
    },
  )

  await t.test(
    "the deployer enters an administrator's task, unless its volume leads to the host",
    async () => {
      assert.equal(await deployer(`skep exec -T web sh -c 'echo $RELEASE'`), 'one\n')
      await admin(`docker volume create -o type=none -o o=bind -o device=/etc shop_host
      docker service create -d --no-resolve-image --name shop_admin -l com.docker.stack.namespace=shop \\
        --mount src=shop_host,dst=/host,ro --stop-signal KILL --entrypoint sleep whoami 1d`)
      await eventually('the refusal', async () =>
        /with a driver or options/.test(await deployer('skep exec -T shop_admin true || true')),
      )
      await admin('docker service rm shop_admin')
    },
  )

  await t.test("the administrator's up and run keep the deployer's release", async () => {
    checkOut('two')
    await deployer('skep deploy')
    checkOut('one')
    assert.match(await admin('skep deploy --dry-run || true'), /image: shop-web.* -> shop-web/)
    assert.match(await admin('skep up --wait'), /using the deployed image of web/)
    assert.equal(await release(), 'two')
    assert.match(await admin(`skep run --rm -T web sh -c 'echo $RELEASE'`), /^two$/m)
  })

  await t.test('up takes a later build, even one from the cache', async () => {
    assert.match(await admin('skep build; skep up --wait'), /image: .* -> shop-web\S* \(deployment 1\)/)
    assert.equal(await release(), 'one')
  })
})
