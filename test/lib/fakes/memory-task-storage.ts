import type { StoredTask, TaskStorage } from '../../../src/worker/agent/index.js'
import type { AssignedTask } from '../../../src/worker/executor/interface.js'
import type { NetworkTables } from '../../../src/model/networks/data-path.js'
import type { TaskStatus } from '../../../src/model/objects.js'

/** An in-memory replacement for an agent's task database, which survives restarts of the agent. */
export class MemoryTaskStorage implements TaskStorage {
  readonly rows = new Map<string, StoredTask>()
  tables: NetworkTables | undefined

  load(): Promise<readonly StoredTask[]> {
    return Promise.resolve([...this.rows.values()].sort((a, b) => (a.task.id < b.task.id ? -1 : 1)))
  }

  putTasks(tasks: readonly AssignedTask[]): Promise<void> {
    for (const task of tasks) {
      const { registryAuth, ...rest } = task
      const known = this.rows.get(task.id)
      this.rows.set(task.id, {
        task: rest,
        status: known?.status ?? task.status,
        isAssigned: true,
        lacksRegistryAuth: registryAuth !== undefined,
      })
    }
    return Promise.resolve()
  }

  putStatus(taskId: string, status: TaskStatus): Promise<void> {
    const row = this.rows.get(taskId)
    if (row !== undefined) this.rows.set(taskId, { ...row, status })
    return Promise.resolve()
  }

  unassign(taskIds: readonly string[]): Promise<void> {
    for (const id of taskIds) {
      const row = this.rows.get(id)
      if (row !== undefined) this.rows.set(id, { ...row, isAssigned: false })
    }
    return Promise.resolve()
  }

  remove(taskId: string): Promise<void> {
    this.rows.delete(taskId)
    return Promise.resolve()
  }

  loadTables(): Promise<NetworkTables | undefined> {
    return Promise.resolve(this.tables)
  }

  putTables(tables: NetworkTables): Promise<void> {
    this.tables = tables
    return Promise.resolve()
  }

  clear(): Promise<void> {
    this.rows.clear()
    this.tables = undefined
    return Promise.resolve()
  }

  close(): Promise<void> {
    return Promise.resolve()
  }
}
