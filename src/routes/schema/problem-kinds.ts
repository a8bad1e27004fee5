import { problemKinds, type ProblemKind } from '../../model/problems/problem-kinds.js'

const meanings: Readonly<Record<ProblemKind, string>> = {
  'no-leader': 'too few managers are up, so the swarm accepts no changes',
  'internal-error': 'a bug keeps Skep from processing one object',
  'node-down': 'a node is down',
  'site-down': 'a site is down, because no replica of its service or of its database serves',
  'manager-unreachable': 'a manager runs its tasks, but does not vote',
  'no-spare-vote': 'a manager cannot use the bucket that casts the third vote',
  'node-simulated': 'a node only simulates its tasks, but others are real',
  'disk-pressure': "a node's disk is almost full",
  encryption: 'a node lacks WireGuard, or the swarm cannot finish switching its encryption',
  'network-broken': 'a node cannot set up its networks, or loses packets',
  'node-fault': 'a node with tasks fails another check of `skep doctor`',
  'second-writer': "a container outside the swarm writes to a task's data",
  failover: 'a service has failed over, and may have lost writes',
  unprotected: 'a database with `skep.standby` would not survive the loss of a server now',
  'no-failover': 'something prevents the failover of a service',
  'half-initialized': 'the first start of a database has failed halfway',
  'data-left-behind': 'a service no longer uses data that it has written',
  'data-unreachable': 'the data of a cron job or a stopped service is lost or out of date',
  'operation-stuck': 'an operation can neither finish nor be undone',
  'move-stuck': 'a volume move or a restore cannot continue',
  'move-failed': 'a volume move or a restore has failed',
  'cluster-volume': 'a CSI volume needs attention',
  'image-missing': 'no live node has a built image',
  'cron-hung': 'a run of a cron job lasts so long that the next one was skipped',
  'cron-skipped': 'a cron job has skipped a run',
  'port-taken': "another program has a service's published port on a node",
  'not-listening': 'a task does not listen where its proxy or its published port sends connections',
  deployment: 'a deployment has failed, and its stack does not work as planned yet',
  deploying: 'the services of a deployment have yet to prove that they stay up',
  service: 'a service is not in a settled state',
  site: 'a site answers with 5xx, or lacks a proxy, a certificate or its protection',
  backup: 'a backup has failed or is overdue',
  'no-backup': 'nothing will make a backup that a service asks for',
  drill: 'a stack’s backups have failed their drill',
  'key-rotation': 'a rotation of the keys has not finished',
  'notify-failed': 'a receiver has not accepted the last notification',
}

/** Returns a Markdown list of the kinds of problems. */
export function describeProblemKinds(): string {
  return problemKinds.map((kind) => `- \`${kind}\`: ${meanings[kind]}.`).join('\n')
}
