/**
 * Task states in order, with SwarmKit's numbering (api/types.proto). `remove` is only a desired state, and `orphaned`
 * is only an observed state. Neither the observed nor the desired state ever moves backward.
 */
export const taskStateOrder = {
  new: 0,
  pending: 64,
  assigned: 192,
  accepted: 256,
  preparing: 320,
  ready: 384,
  starting: 448,
  running: 512,
  complete: 576,
  shutdown: 640,
  failed: 704,
  rejected: 768,
  remove: 800,
  orphaned: 832,
} as const;

export type TaskState = keyof typeof taskStateOrder;

/** The states that an orchestrator may set as a task's desired state. */
export type DesiredState = 'ready' | 'running' | 'complete' | 'shutdown' | 'remove';

/** Returns a negative number if `a` comes before `b`, 0 if they are equal, and a positive number otherwise. */
export function compareStates(a: TaskState, b: TaskState): number {
  return taskStateOrder[a] - taskStateOrder[b];
}

/** Whether a task in this state will never run again. */
export function isTerminal(state: TaskState): boolean {
  return compareStates(state, 'running') > 0;
}
