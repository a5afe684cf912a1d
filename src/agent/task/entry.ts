import type { Cancel } from '../../base/index.ts';
import type { TaskTemplate } from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import type { TaskMachine } from './events.ts';

/** A task's machine and what belongs to it in this process. */
export interface TaskEntry {
  /** As its container was, or is being, made for it. */
  readonly task: AssignedTask;
  /** Known from an earlier process, which may have told more of it than it had written. */
  readonly isRestored: boolean;
  /** Kept here too: the managers withdraw it before a removed task has stopped by it. */
  template: TaskTemplate | undefined;
  machine: TaskMachine;
  /** Gives up the step under way. */
  giveUp: AbortController | undefined;
  cancelAlarm: Cancel | undefined;
}
