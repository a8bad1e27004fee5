import { findPastFaults } from './past-faults.js'

// Each fault needs a build of its own, so `past-faults.soak.test.ts` has the others.
findPastFaults({
  'a node starts a task on a volume that was pruned': {
    patches: [['model/volumes/data-check.js', 'if (!facts.exists)', 'if (false)']],
    until: /its volume was created again/,
    from: 1,
  },
  'an update stops a task while its successor still pulls the image': {
    patches: [
      ['manager/policy/successors.js', 'successor.status.state === TaskState.Ready', 'true'],
      ['manager/orchestrator/plan-slot.js', 'standsBy(current)', 'true'],
    ],
    until: /was stopped before its successor was prepared/,
    from: 1,
  },
})
