import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { ImageLab, imageStores } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { callAsRoot, ok } from '../../lib/cluster/users.js'

const skip = needs('cli', 'engine', 'current-docker', 'podman', 'nftables')
const create =
  'service create -d --no-resolve-image --mode global --stop-signal KILL --restart-condition none -l skep.scratch=all'
const refusal = /is a link that leads out of \/run\/(disk|again)\/data, where a deployer may have put it/

test("links in a deployer's folder", { skip }, async (t) => {
  const lab = await ImageLab.start(Object.values(imageStores), 'worker')
  t.after(() => lab.stop())
  const hosts = lab.hosts.all
  const everywhere = (script: string) =>
    Promise.all(hosts.map((host) => host.exec('sh', '-euc', `cd /run; ${script}`)))
  const admin = async (line: string) => {
    const { code, stderr } = await skep(lab.cluster.node(1), line.split(' '))
    assert.equal(code, 0, stderr)
    return stderr
  }
  const bind = (path: string, target = '/www') => `--mount type=bind,src=/run/${path},dst=${target}`
  const start = (name: string, flags: string) => lab.on(1, `${create} --name ${name} ${flags} whoami`)
  const containersOf = (name: string) =>
    Promise.all(
      hosts.map(async (host) => ({
        host,
        id: await eventually(name, async () => (await host.containersOf(name))[0]),
      })),
    )
  const assertReads = async (name: string, files: string, text: string) => {
    for (const { host, id } of await containersOf(name))
      assert.equal((await host.shellIn(id, `echo $(cat ${files})`)).trim(), text, host.name)
  }
  /** Waits until each task runs or has failed. Returns their states and errors. */
  const outcomes = (name: string, settled = /^(Running|Rejected|Failed)/) =>
    eventually(`the tasks of ${name}`, async () => {
      const lines = (
        await lab.on(1, `service ps --no-trunc --format {{.CurrentState}}{{.Error}} ${name}`)
      ).split('\n')
      return lines.length >= hosts.length && lines.every((line) => settled.test(line)) && lines
    })
  const assertRefused = async (name: string, flags: string) => {
    await start(name, flags)
    for (const line of await outcomes(name)) assert.match(line, refusal)
    await lab.on(1, `service rm ${name}`)
  }
  const restart = async (name: string) => {
    await outcomes(name)
    await Promise.all((await containersOf(name)).map(({ host, id }) => host.docker.ok(`restart -t 0 ${id}`)))
  }
  const volume = (name: string, path: string) =>
    `--mount src=${name},dst=/${name},volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/run/${path}`

  // `shop` is an administrator's link. Mounts are shared, as under systemd.
  await everywhere(`mount --make-shared /run; mkdir -p disk/data/pub/sub keys; ln -s disk shop; echo key >keys/index; cd disk/data
    echo page >pub/index; ln -s pub current; ln -s pub out; mount -t tmpfs sub pub/sub; echo sub >pub/sub/index`)
  const inShop = '-l com.docker.stack.namespace=shop'
  await start('shop_app', `${inShop} ${bind('shop/data')}`)
  await start('shop_web', `${inShop} ${bind('shop/data/pub')}`)

  await t.test('control: without a grant, the engine follows every link, at each start', async () => {
    await start('control', bind('shop/data/out'))
    await assertReads('control', '/www/index', 'page')
    await everywhere('ln -sfn /run/keys disk/data/out')
    await restart('control')
    await assertReads('control', '/www/index', 'key')
  })

  await t.test('a stack with nested mounts can be handed over', async () => {
    await outcomes('shop_web')
    await admin('label skep.access.listen=:2376')
    const output = join(lab.hosts.host(1).dir, 'ci')
    const offer = await admin(`user add ci --role deploy --stack shop --yes --output ${output}`)
    assert.match(offer, /mount=shop_app:\S+\n +mount=shop_web:/)
    assert.doesNotMatch(offer, /No grant allows/)
  })

  await t.test('links outside the folder, and links that stay in it, still work', async () => {
    const more = `${bind('shop/data/pub/index', '/file')} ${volume('pages', 'disk/data/pub')}`
    await start('reader', `${bind('shop/data/current')} ${more}`)
    for (const line of await outcomes('reader')) assert.match(line, /^Running/)
    await assertReads('reader', '/www/index /www/sub/index /file /pages/index', 'page sub page page')
  })

  await t.test('an overlay volume gets no link as its layer', async () => {
    const options =
      'volume-opt=type=overlay,volume-opt=device=overlay,volume-opt=o=lowerdir=/run/disk/data/out:/etc'
    await assertRefused('layered', `--mount src=layers,dst=/www,${options}`)
  })

  await t.test('a missing folder is created, and a successor finds its data there', async () => {
    const Source = '/run/shop/data/new/db'
    const Mounts = [{ Type: 'bind', Source, Target: '/db', BindOptions: { CreateMountpoint: true } }]
    const ContainerSpec = { Image: 'whoami', StopSignal: 'KILL', Mounts }
    await ok(callAsRoot(lab.cluster.node(1).skepd), 'POST', '/services/create', {
      Name: 'db',
      Labels: { 'skep.data': '/db' },
      TaskTemplate: { ContainerSpec, Placement: { Constraints: ['node.role==manager'] } },
    })
    const host = lab.hosts.host(1)
    const first = await eventually('db', async () => (await host.containersOf('db'))[0])
    await host.shellIn(first, 'echo row >/db/table')
    await lab.on(1, 'service update -d --force db')
    const next = await eventually('its successor', async () =>
      (await host.containersOf('db')).find((id) => id !== first),
    )
    assert.match(await host.shellIn(next, 'cat /db/table'), /row/)
    assert.match(await host.exec('cat', `${Source}/table`), /row/)
  })

  await t.test('an engine that cannot see a pin fails, and mounts no empty folder', async () => {
    for (const { host, id } of await containersOf('reader')) {
      const [pin = '', tmpfs] =
        /(\/run\/skep-mounts\/\w+)[^"]*/.exec(await host.docker.ok(`inspect ${id}`)) ?? []
      const create = `umount --lazy ${tmpfs}; mkdir -p ${pin} 2>&1 || true`
      assert.match(await host.exec('unshare', '--mount', 'sh', '-ec', create), /Not a directory/)
    }
    const host = lab.hosts.host(1)
    const [db] = await host.containersOf('db')
    assert.doesNotMatch(await host.docker.ok(`inspect ${db}`), /"CreateMountpoint": true|:\/db:rw/)
  })

  await t.test('a swap after the check does not change what the engine mounts', async () => {
    await everywhere('cd disk/data; mv pub former; ln -s /run/keys pub')
    await restart('reader')
    await assertReads('reader', '/www/index /file /pages/index', 'page page page')
  })

  await t.test('a container from before the grant does not survive a restart', async () => {
    await restart('shop_web')
    await outcomes('shop_web', /^Failed/)
    for (const host of hosts)
      await eventually('the stop', async () => (await host.containersOf('shop_web')).length === 0)
  })

  await t.test('no task follows the link, even when the writer is gone', async () => {
    await lab.on(1, 'service rm shop_app shop_web')
    await assertRefused('shop_web', `${inShop} ${bind('shop/data/pub')}`)
    await assertRefused('other-name', bind('disk/data/current/index'))
    await everywhere('mkdir again; mount --bind disk again')
    await assertRefused('second-mount', bind('again/data/pub'))
    await assertRefused('old-volume', '--mount src=pages,dst=/www')
  })

  await t.test('the folder stays suspect until its grant is removed a second time', async () => {
    const revoke = 'user grant shop --rm mount=shop_app:/run/shop/data'
    await admin(revoke)
    await assertRefused('revoked', bind('shop/data/out'))
    await admin(revoke)
    await start('trusted', bind('shop/data/out'))
    await assertReads('trusted', '/www/index', 'key')
  })

  await t.test("a task leaves no pin behind, and the host's files and mounts stay", async () => {
    await lab.on(1, 'service rm reader db')
    await eventually('no pins', async () => (await everywhere('ls skep-mounts')).join('') === '')
    for (const text of await everywhere('cd disk/data/former; cat index sub/index'))
      assert.equal(text.trim(), 'page\nsub')
  })
})
