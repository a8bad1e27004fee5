import type { ProductPromise } from '../fault.js'

export const dataPromises: readonly ProductPromise[] = [
  {
    text: 'A service waits for the server that has its data',
    page: 'docs/volumes.md',
    faults: [
      {
        name: 'the scheduler gives up on a node that is down',
        edits: [
          {
            file: 'src/manager/data/choose.ts',
            text: 'chooseFirstUsable(task, complete, context) ?? wait(explainUnusable(first, context))',
            replacement: 'chooseFirstUsable(task, complete, context)',
          },
        ],
        noticedBy: { file: 'sim/orchestrator/data-rule.test.ts', name: 'a named volume waits for its node' },
      },
      {
        name: 'a node is not told which data to expect',
        edits: [
          {
            file: 'src/manager/data/choose.ts',
            text: 'marker === undefined || isFound(copy) ? expected',
            replacement: 'marker === undefined || !isFound(copy) ? expected',
          },
        ],
        noticedBy: {
          file: 'sim/orchestrator/data-rule.test.ts',
          name: 'its successor expects the data as the old task left it',
        },
      },
    ],
  },
  {
    text: 'A task still waits if the path is no longer on the mount that had the data',
    page: 'docs/reference/volumes.md',
    faults: [
      {
        name: 'a missing disk counts as a deleted directory',
        edits: [
          {
            file: 'src/manager/data/copies.ts',
            text: 'facts.disk === marker?.disk &&',
            replacement: 'marker?.disk !== undefined &&',
          },
        ],
        noticedBy: {
          file: 'sim/orchestrator/data-rule.test.ts',
          name: 'after a removal, a deleted directory starts afresh, but a missing disk waits',
        },
      },
    ],
  },
  {
    text: 'A move verifies the copy of a volume',
    page: 'docs/volumes.md',
    faults: [
      {
        name: 'the check compares only the lengths of the checksums',
        edits: [
          {
            file: 'src/worker/transfer/archive/unpack.ts',
            text: 'extract(new ArchiveReader(fd), root) !== scan(root)',
            replacement: 'extract(new ArchiveReader(fd), root).length !== scan(root).length',
          },
        ],
        noticedBy: {
          file: 'unit/worker/transfer/archive.test.ts',
          name: 'a changed byte fails the verification',
        },
      },
    ],
  },
  {
    text: 'A leftover expires only if it holds nothing unique',
    page: 'docs/reference/volumes.md',
    faults: [
      {
        name: 'one common file counts as the proof',
        edits: [
          {
            file: 'src/manager/data/leftover-proof.ts',
            text: 'leftover.files.every(',
            replacement: 'leftover.files.some(',
          },
        ],
        noticedBy: { file: 'sim/leftovers/leftovers.test.ts', name: 'its successor has changed one file' },
      },
      {
        name: 'the same size and time count as the same content',
        edits: [
          {
            file: 'src/manager/data/leftover-removal.ts',
            text: 'successor, true)',
            replacement: 'successor, false)',
          },
        ],
        noticedBy: { file: 'sim/leftovers/leftovers.test.ts', name: 'other contents of the same size' },
      },
      {
        name: '`skep prune --volumes` deletes the only copy within reach',
        edits: [
          {
            file: 'src/cli/prune/kept-leftovers.ts',
            text: 'mayBeNeeded === false',
            replacement: 'mayBeNeeded !== undefined',
          },
        ],
        noticedBy: { file: 'sim/leftovers/leftovers.test.ts', name: 'its successor is down' },
      },
    ],
  },
  {
    text: 'Updates do not delete an anonymous volume that a service mounts by name',
    page: 'docs/reference/volumes.md',
    faults: [
      {
        name: 'a volume that is mounted by name counts as surplus',
        edits: [
          {
            file: 'src/manager/data/kept-volumes.ts',
            text: "'written' && !isMountedByName(view, volume)",
            replacement: "'written'",
          },
        ],
        noticedBy: { file: 'sim/cluster/kept-volumes.test.ts', name: 'later updates spare' },
      },
    ],
  },
  {
    text: '`skep down` keeps the data',
    page: 'docs/volumes.md',
    faults: [
      {
        name: 'the command always asks for the removal of the volumes',
        edits: [
          {
            file: 'src/cli/lifecycle/down.ts',
            text: 'const query = { volumes, keepVolumes, basis: listed.basis }',
            replacement: 'const query = { volumes: true, keepVolumes }',
          },
        ],
        noticedBy: { file: 'e2e/cli/compose-verbs.test.ts', name: "Compose's verbs" },
      },
    ],
  },
  {
    text: "Docker's prune commands skip what services need",
    page: 'docs/routine.md',
    faults: [
      {
        name: 'a current client prunes past Skep',
        edits: [
          {
            file: 'src/routes/prune.ts',
            text: 'needed.size > 0 || (isOld.engine',
            replacement: 'needed.size > 0 && (isOld.engine',
          },
        ],
        noticedBy: { file: 'unit/routes/prune.test.ts', name: 'a prune skips what the leader names' },
      },
    ],
  },
  {
    text: 'Two containers never write the same files during an update',
    page: 'docs/updates.md',
    faults: [
      {
        name: 'a service with one volume starts its new task first',
        edits: [
          {
            file: 'src/compose/stack/update-order.ts',
            text: 'listWritableMounts(spec).length > 0',
            replacement: 'listWritableMounts(spec).length > 1',
          },
        ],
        noticedBy: { file: 'unit/cli/compose/update-order.test.ts', name: 'keeps the default order' },
      },
    ],
  },
  {
    text: 'A change counts once most managers have it on disk',
    page: 'docs/how-it-works.md',
    faults: [
      {
        name: 'a manager acknowledges a write that has only begun',
        edits: [
          {
            file: 'src/raft/saves.ts',
            text: 'if (save.saved) return\n',
            replacement: 'if (save.saved) return\n    save.saved = true\n',
          },
        ],
        noticedBy: { file: 'unit/raft/driver.test.ts', name: 'unwritten entries are not acknowledged' },
      },
      {
        name: 'SQLite commits without a flush',
        edits: [
          {
            file: 'src/env/db/connection.ts',
            text: "'synchronous = FULL'",
            replacement: "'synchronous = NORMAL'",
          },
        ],
        noticedBy: {
          file: 'contract/flushes/raft.test.ts',
          name: 'the Raft log keeps each saved vote and entry',
        },
      },
    ],
  },
  {
    text: "Only one server gets the bucket's vote",
    page: 'docs/two-servers.md',
    faults: [
      {
        name: 'a vote is written without its condition',
        edits: [
          {
            file: 'src/manager/witness/s3.ts',
            text: "{ 'If-Match': etag }",
            replacement: '{}',
          },
        ],
        noticedBy: { file: 'unit/manager/witness/s3.test.ts', name: 'Ceph with versioning fails the probe' },
      },
      {
        name: 'a refused write counts as a vote',
        edits: [
          {
            file: 'src/raft/bucket/witness-object.ts',
            text: 'if (tag === undefined) return false',
            replacement: 'if (tag === undefined) return true',
          },
        ],
        noticedBy: { file: 'unit/raft/bucket.test.ts', name: 'only the first one succeeds' },
      },
    ],
  },
  {
    text: 'A standby takes over with every acknowledged write',
    page: 'docs/standby.md',
    faults: [
      {
        name: 'the supervisor replicates asynchronously, and claims its proof anyway',
        edits: [
          {
            file: 'src/features/standby/worker/supervisor/settings.sh',
            text: "wal_receiver_timeout = '3s'\n",
            replacement: "wal_receiver_timeout = '3s'\nsynchronous_commit = local\n",
          },
          {
            file: 'src/features/standby/worker/supervisor/sql.sh',
            text: "in ('on', 'remote_apply')",
            replacement: "in ('on', 'local', 'remote_apply')",
          },
        ],
        noticedBy: {
          file: 'contract/standby-supervisor.test.ts',
          name: 'a standby has every acknowledged write',
        },
      },
      {
        name: 'the primary claims its proof before the standby has caught up',
        edits: [
          {
            file: 'src/features/standby/worker/supervisor/primary.sh',
            text: "bool_or(replay_lsn >= '$flushed')",
            replacement: 'bool_or(replay_lsn is not null)',
          },
        ],
        noticedBy: {
          file: 'contract/standby-supervisor.test.ts',
          name: 'a standby has every acknowledged write',
        },
      },
      {
        name: 'the leader promotes a standby that is still catching up',
        edits: [
          {
            file: 'src/features/standby/manager/decide.ts',
            text: "if (sync !== 'on' || !isAvailable(standby)",
            replacement: "if (sync === 'off' || !isAvailable(standby)",
          },
        ],
        noticedBy: {
          file: 'unit/features/standby/decide.test.ts',
          name: 'a standby that is in sync takes over',
        },
      },
    ],
  },
]
