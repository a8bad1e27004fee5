import assert from 'node:assert/strict'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { cFunction } from '../../../src/env/libc.js'
import { defaultResticImage } from '../../../src/model/backups/backups.js'
import type { BackupLab } from '../labs/backup-lab.js'
import { eventually } from '../eventually.js'

const fcntl = cFunction('int', 'fcntl', 'int, int, int')
const [F_SETLEASE, F_WRLCK] = [1024, 1]

/**
 * A task swaps a directory for a link to `/proc/self`, after restic has listed it. Plain restic then saves its own
 * environment. Skep's backup must fail instead, and must save the link as a link once it rests. The lab needs a target.
 */
export async function attackWithLink(lab: BackupLab, node: number): Promise<void> {
  const name = `thief${node}`
  const { docker } = lab.hosts.host(node)
  const flags = `-l skep.backup=@yearly -l skep.backup.mode=live --constraint node.hostname==node-${node}`
  await lab.run(
    `docker service create -d --no-resolve-image --name ${name} --stop-signal KILL ${flags} --mount src=${name},dst=/v busybox sleep 9999`,
  )
  await eventually('the record', () => lab.state(`${name}.1`))
  const volume = (await docker.ok(`volume inspect -f {{.Mountpoint}} ${name}`)).trim()
  /** A lease stops restic when it opens the bait, so the task always wins the race. */
  async function swapDuring(backUp: () => Promise<string>): Promise<string> {
    await lab.inTask(name, 'cd /v; rm -rf d old; mkdir d; echo text >d/bait; echo text >d/environ')
    const bait = openSync(join(volume, 'd/bait'), 'r')
    const opened = once(process, 'SIGIO')
    fcntl(bait, F_SETLEASE, F_WRLCK)
    const output = backUp()
    await Promise.race([opened, output.then(assert.fail)])
    await lab.inTask(name, 'cd /v; mv d old; ln -s /proc/self d')
    closeSync(bait)
    return output
  }

  const plain = `run -i --rm --network none -e RESTIC_REPOSITORY=/r -e RESTIC_PASSWORD=stolen -v ${name}:/v:ro --entrypoint sh`
  const script = 'restic init; restic backup /v; restic dump latest /v/d/environ'
  const control = await swapDuring(() => docker.ok(`${plain} ${defaultResticImage}`, script))
  assert.match(control, /RESTIC_PASSWORD=stolen/)

  const refusal = await swapDuring(() => lab.run(`skep backup now ${name}`, 1))
  assert.match(refusal, /environ: too many levels of symbolic links/)
  assert.doesNotMatch(await lab.restic(`services/${name}`, 'ls latest --host unfinished'), /environ/)

  await lab.run(`skep backup now ${name} && skep volume restore ${name}`)
  assert.equal(await lab.inTask(name, 'readlink /v/d'), '/proc/self')
  await lab.run(`docker service rm ${name}`)
}
