import { findPastFaults } from './past-faults.js'

findPastFaults({
  'a witness that misses the end of a root rotation never returns': {
    patches: [
      [
        'node/membership/manager-client.js',
        'if (isForeignRoot(error))',
        "if (isForeignRoot(error) && certificateIdentity(this.#keys.certificate).role !== 'witness')",
      ],
    ],
    until: /does not converge: host\d is down/,
    from: 72,
  },
  'a new label reaches a node that is too old for it': {
    patches: [['model/cluster/cluster-version.js', 'Object.hasOwn(labels, label)', 'false']],
    until: /which is too old/,
    from: 53,
  },
  'an unchanged deployment replaces healthy tasks': {
    patches: [
      [
        'manager/control/stacks/services.js',
        'if (tasks.length === 0)',
        "for (const task of tx.tasks.by('service', service.id)) if (tx.clusterMs - task.clusterMs > 5000) tx.update('tasks', task.id, { requested: { retry: true } }); if (tasks.length === 0)",
      ],
    ],
    until: /a repeated deployment of \w+ has changed specs or tasks/,
    from: 10,
  },
  'the status hides a pruned image': {
    patches: [['features/images/manager/index.js', 'missingImage(view, service)', '[]']],
    until: /has no problem, but service idle has lost its image/,
    from: 2,
  },
  'join returns before the manager has its vote': {
    patches: [['node/node.js', '.raftStore.hasVote === false', '.raftStore.hasVote === null']],
    until: /has joined, but has no vote/,
    from: 1,
  },
  'a leader that leaves stays as a dead voter': {
    patches: [
      [
        'node/roles/manager.js',
        '|| manager.members.list().every(',
        '|| manager.isLeading || manager.members.list().every(',
      ],
    ],
    until: /has left, but stays a voter/,
    from: 18,
  },
})
