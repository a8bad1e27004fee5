import type { ProductPromise } from '../fault.js'

export const backupPromises: readonly ProductPromise[] = [
  {
    text: 'A backup has every volume of its service',
    page: 'docs/backups.md',
    faults: [
      {
        name: 'the node saves only the first volume',
        edits: [
          {
            file: 'src/features/backups/worker/node-backups.ts',
            text: 'return restic.save(paths, args.tags, args.parent)',
            replacement: 'return restic.save(paths.slice(0, 1), args.tags, args.parent)',
          },
        ],
        noticedBy: { file: 'sim/cluster/backup-volumes.test.ts', name: 'have every volume' },
      },
    ],
  },
  {
    text: 'A backup in the mode stop or pause copies files that nothing writes',
    page: 'docs/backups.md',
    faults: [
      {
        name: 'the copy begins before the tasks have stopped',
        edits: [
          {
            file: 'src/features/backups/manager/attempt.ts',
            text: 'while (this.#listUsingTasks(locked).length > 0) await sleep(env, pollMs, signal)',
            replacement: 'if (this.#listUsingTasks(locked).length > 0) await sleep(env, pollMs, signal)',
          },
        ],
        noticedBy: { file: 'sim/cluster/backup-volumes.test.ts', name: 'have every volume' },
      },
      {
        name: 'the pause ends before the copy does',
        edits: [
          {
            file: 'src/features/backups/worker/node-backups.ts',
            text: 'await Promise.all([proceed(), draft])',
            replacement: 'await proceed()',
          },
        ],
        noticedBy: { file: 'sim/cluster/backup-volumes.test.ts', name: 'have every volume' },
      },
    ],
  },
  {
    text: 'A backup fails if its dump fails',
    page: 'docs/backups.md',
    faults: [
      {
        name: 'a command that fails silently passes',
        edits: [
          {
            file: 'src/features/backups/worker/node-backups.ts',
            text: 'if (exitCode === 0) return null',
            replacement: "if (exitCode === 0 || errors === '') return null",
          },
        ],
        noticedBy: { file: 'unit/features/backups/node-backups.test.ts', name: 'only the exit code says' },
      },
    ],
  },
  {
    text: 'Old backups are kept by the hour, day, week and month',
    page: 'docs/backups.md',
    faults: [
      {
        name: 'no monthly backups are kept',
        edits: [
          {
            file: 'src/features/backups/worker/restic.ts',
            text: ' --keep-monthly 6',
            replacement: '',
          },
        ],
        noticedBy: {
          file: 'contract/restic.test.ts',
          name: 'tidying keeps exactly the backups that the guide promises',
        },
      },
    ],
  },
  {
    text: 'A restore brings every volume',
    page: 'docs/backups.md',
    faults: [
      {
        name: "the leader fetches only a replica's first volume",
        edits: [
          {
            file: 'src/manager/transfer/volumes/move-step.ts',
            text: 'for (const source of sources) {\n      const node',
            replacement: 'for (const source of sources.slice(0, 1)) {\n      const node',
          },
        ],
        noticedBy: { file: 'sim/cluster/backup-volumes.test.ts', name: 'have every volume' },
      },
      {
        name: 'a part of a set gets its files without the others',
        edits: [
          {
            file: 'src/manager/transfer/volumes/move-step.ts',
            text: 'return this.#update({ setAsideVolumes, awaitsSet: true, error: undefined })',
            replacement: 'await this.#update({ error: undefined })',
          },
        ],
        noticedBy: {
          file: 'sim/cluster/operations.test.ts',
          name: 'although their leader dies at each step',
        },
      },
      {
        name: "the command restores only a stack's first service",
        edits: [
          {
            file: 'src/features/backups/cli/restore-volumes.ts',
            text: 'const parts = groups.map(',
            replacement: 'const parts = groups.slice(0, 1).map(',
          },
        ],
        noticedBy: {
          file: 'unit/features/backups/restore-command.test.ts',
          name: 'a restore of several services brings all their volumes',
        },
      },
    ],
  },
  {
    text: 'A restore keeps the files that it replaces',
    page: 'docs/backups.md',
    faults: [
      {
        name: 'the clean-up deletes them',
        edits: [
          {
            file: 'src/worker/transfer/volumes/node-volumes.ts',
            text: 'if (args.undo) await this.#undoInstall(args)\n',
            replacement:
              'if (args.undo) await this.#undoInstall(args)\n    await this.#volumes.remove(getSetAsideName(args))\n',
          },
        ],
        noticedBy: { file: 'unit/manager/transfer/moves.test.ts', name: 'keeps both old copies' },
      },
    ],
  },
  {
    text: 'A drill fails on a bad backup',
    page: 'docs/backups.md',
    faults: [
      {
        name: "the node drops the check's exit code",
        edits: [
          {
            file: 'src/features/team/worker/index.ts',
            text: 'return { exitCode, output:',
            replacement: 'return { exitCode: Math.min(exitCode, 0), output:',
          },
        ],
        noticedBy: {
          file: 'unit/features/team/drill-check.test.ts',
          name: 'fails if any of its lines fails',
        },
      },
      {
        name: 'only the first check of a stack runs',
        edits: [
          {
            file: 'src/features/team/drills/attempt.ts',
            text: 'for (const service of checks)',
            replacement: 'for (const service of checks.slice(0, 1))',
          },
        ],
        noticedBy: {
          file: 'unit/features/team/drills.test.ts',
          name: 'one failed check among several fails the drill',
        },
      },
    ],
  },
  {
    text: 'A database that fails over never runs twice',
    page: 'docs/two-servers.md',
    faults: [
      {
        name: 'a node that is cut off keeps its running tasks',
        edits: [
          {
            file: 'src/features/backups/worker/leases.ts',
            text: 'user.status.state >= TaskState.Starting',
            replacement: 'user.status.state === TaskState.Starting',
          },
        ],
        noticedBy: {
          file: 'sim/cluster/failover-delay.test.ts',
          name: 'stops its database in half the delay',
        },
      },
      {
        name: 'the leader does not wait for the lease to expire',
        edits: [
          {
            file: 'src/features/backups/manager/failover-loop.ts',
            text: 'outage.respondedAtMs) + plan.delayMs,',
            replacement: 'outage.respondedAtMs) + aliveMs,',
          },
        ],
        noticedBy: {
          file: 'sim/cluster/failover-delay.test.ts',
          name: 'stops its database in half the delay',
        },
      },
    ],
  },
]
