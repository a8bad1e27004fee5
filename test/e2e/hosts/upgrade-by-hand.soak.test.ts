// A development build of 0.2.0 has that release's number, so `skep host upgrade` takes it for the release. This follows
// the changelog's step instead.
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'node:test'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { Versions } from '../../../src/routes/status.js'
import { eventually } from '../../lib/eventually.js'
import type { Debian } from '../../lib/hosts/debian.js'
import { skip, type TutorialLab } from '../../lib/labs/tutorial-lab.js'
import { addUpgradeSteps } from './upgrade-steps.js'

/** It has cluster version 2, from before that version was frozen. */
const developmentBuild = '90649fb49'

/** Returns the managers, with the leader last, and then the worker. */
async function orderHosts(lab: TutorialLab): Promise<readonly Debian[]> {
  const listed = await lab.host(1).run("docker node ls --format '{{.ManagerStatus}},{{.Hostname}}'")
  return ['Reachable', 'Leader', ''].flatMap((status) =>
    lab.hosts.filter((_, at) => listed.split('\n').includes(`${status},host-${at + 1}`)),
  )
}

async function upgradeByHand(lab: TutorialLab): Promise<void> {
  const hosts = await orderHosts(lab)
  assert.equal(hosts.length, lab.hosts.length)
  for (const [at, host] of hosts.entries()) {
    cpSync(join(lab.source, 'build/packages'), host.path('root/packages'), { recursive: true })
    await host.run('cd /root/packages; apt install --yes --reinstall ./skep_*.deb')
    await eventually('a healthy swarm with the new build on that node', async () => {
      const { versions } = JSON.parse(await lab.host(1).run('skep status --format json')) as {
        versions: Versions
      }
      const build = versions.builds.find(({ clusterVersion }) => clusterVersion === latestClusterVersion)
      return build?.hostnames.length === at + 1
    })
  }
  await lab.run('skep host upgrade --images --yes')
}

suite(`an upgrade by hand from commit ${developmentBuild}`, { skip }, () => {
  addUpgradeSteps({ findCommit: () => developmentBuild, upgrade: upgradeByHand })
})
