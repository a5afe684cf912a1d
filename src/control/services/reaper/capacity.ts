// Bounds the task history by the managers' memory. See "Memory" in docs/design/managers.md.
import type { Node } from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';

/** A task needs at most about 4 KiB of the heap. Tasks may fill half of the heap, which is half of the machine's memory. */
const MACHINE_BYTES_PER_TASK = 16 * 1024;

/** Trimming continues down to this share of the capacity, so that the next new task does not start it again. */
const TRIMMED_SHARE = 0.8;

/** The number of tasks, including their history, that the managers can hold. */
export interface TaskCapacity {
  readonly tasks: number;
  /** The manager with the least memory. Every manager holds the whole state. */
  readonly manager: Node;
  /** The memory of that manager's machine. */
  readonly memoryBytes: number;
}

/** Returns the capacity, or nothing if no manager has reported its memory. Scans all nodes. */
export function taskCapacity(view: View): TaskCapacity | undefined {
  let smallest: TaskCapacity | undefined;
  for (const manager of view.list('node')) {
    const memoryBytes = managerMemoryBytes(manager);
    const tasks = Math.floor(memoryBytes / MACHINE_BYTES_PER_TASK);
    if (tasks > 0 && (smallest === undefined || tasks < smallest.tasks)) smallest = { tasks, manager, memoryBytes };
  }
  return smallest;
}

/**
 * Returns 0 for a worker, and for a manager that has not reported its machine's memory. The memory in
 * `Resources` is no substitute, because a dedicated manager may offer almost none to tasks.
 */
function managerMemoryBytes(node: Node | undefined): number {
  return node?.Spec.Role === 'manager' ? (node.Description?.Internal?.MachineMemoryBytes ?? 0) : 0;
}

/** Decides when the reaper deletes history that the retention limit would keep. */
export class HistoryTrimmer {
  /** Undefined until it has been read from the current nodes. */
  #capacity: number | undefined;
  #isTrimming = false;

  get isTrimming(): boolean {
    return this.#isTrimming;
  }

  clear(): void {
    this.#capacity = undefined;
    this.#isTrimming = false;
  }

  mark(changed: Changed): void {
    if (changed.table !== 'node') return;
    if (managerMemoryBytes(changed.before) !== managerMemoryBytes(changed.after)) this.#capacity = undefined;
  }

  /** Compares the number of tasks with the capacity, and returns whether that has just started the trimming. */
  update(view: View): boolean {
    this.#capacity ??= taskCapacity(view)?.tasks ?? Number.POSITIVE_INFINITY;
    const wasTrimming = this.#isTrimming;
    const threshold = wasTrimming ? this.#capacity * TRIMMED_SHARE : this.#capacity;
    this.#isTrimming = view.count('task') > threshold;
    return this.#isTrimming && !wasTrimming;
  }
}
