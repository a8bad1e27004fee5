import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { defaultResticImage } from '../../../src/model/backups/backups.js'
import { followedImage, systemImages } from '../../../src/model/images/system-images.js'
import type { BackupList } from '../../../src/routes/schema/backups.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'

const mirror = '127.0.0.1:5000'
const traefik = followedImage(systemImages.traefik, `${mirror}/traefik`)
const restic = followedImage(systemImages.restic, `${mirror}/restic`)
const update = 'skep host upgrade --images --yes'

describe(
  'the images that Skep runs, from a mirror',
  { skip: needs('cli', 'engine', 'nftables', 'conda', 'registry') },
  () => {
    const lab = new BackupLab()
    let registry: Registry
    const engine = (line: string) => lab.hosts.host(1).docker.ok(line)
    const run = (line: string, code = 0) => lab.run(`export DOCKER_HOST=tcp://10.201.0.1:2375; ${line}`, code)
    const images = async () => [
      (await run('docker service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} skep-http')).trim(),
      (JSON.parse(await run('skep backup --format json ls')) as BackupList).image,
    ]

    /** Moves a tag of the mirror to a new image, which the engine does not keep. @returns it with its digest. */
    async function publish(source: string, tag: string): Promise<string> {
      await engine(`commit ${(await engine(`create ${source} none`)).trim()} ${tag}`)
      const [digest] = /sha256:\w+/.exec(await engine(`push ${tag}`)) ?? []
      await engine(`rmi ${tag}`)
      return `${tag}@${digest}`
    }

    before(async () => {
      await lab.boot([{ engine: 'docker' }])
      const host = lab.hosts.host(1)
      await importAppImage(host.socketPath, 'traefik')
      registry = await Registry.start({ inNetwork: host.wrap })
      await lab.cluster.init()
    })
    after(async () => {
      await registry.stop()
      await lab.stop()
    })

    test('the commands pin the tags, and the status names the version that really runs', async () => {
      const pinned = [await publish('traefik', traefik), await publish(defaultResticImage, restic)]
      await run(`skep http on --replicas 1 --image ${traefik}`)
      const target = `skep backup target ${lab.bucket.url} --credentials aws.ini --key-file key`
      await run(`${target} --image ${restic}`)
      await run(target)
      assert.deepEqual(await images(), pinned)
      assert.match(
        await run('skep status'),
        /skep-http runs Traefik 3\.7\.1, which lacks .* 'skep host upgrade --images'/,
      )
      assert.match(await run(update), /^Nothing to change/)
    })

    test('one command follows the tags, and a dry run changes nothing', async () => {
      const former = await images()
      const pinned = [await publish('traefik', traefik), await publish(defaultResticImage, restic)]
      await run('skep host upgrade --images --dry-run')
      assert.deepEqual(await images(), former)
      await run(update)
      assert.deepEqual(await images(), pinned)
      await run('skep backup now')
    })

    test('an image that does not work replaces neither program, and the command fails', async () => {
      const former = await images()
      await publish(defaultResticImage, traefik)
      assert.match(await run(update, 1), /skep-http was not updated/)
      await eventually('the rollback', async () => (await images())[0] === former[0])
      await publish('traefik', restic)
      await publish('traefik', traefik)
      await run(update, 1)
      assert.equal((await images())[1], former[1])
    })

    test('without the registry, the images stay, and the command fails', async () => {
      const former = await images()
      await registry.kill()
      assert.match(await run(update, 1), /Traefik keeps the image .* cannot ask the registry/)
      assert.deepEqual(await images(), former)
    })
  },
)
