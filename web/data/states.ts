import type { Cluster } from './cluster.ts';
import { sentence } from './format.ts';
import type { NodeSummary, ServiceSummary, TaskSummary } from './types.ts';

/** Each tone has its own color and its own icon. */
export type Tone = 'good' | 'busy' | 'warn' | 'bad' | 'idle';
export interface State {
  readonly tone: Tone;
  readonly label: string;
}

const endStates = new Set(['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned']);
export const hasEnded = ({ State }: TaskSummary) => endStates.has(State);
export const hasFailed = ({ State }: TaskSummary) => State === 'failed' || State === 'rejected';
/** A task is `starting` until it is first ready, and people need a terminal to find out why it is not. */
export const acceptsTerminal = ({ State }: TaskSummary) => State === 'running' || State === 'starting';

/** Reports whether a task runs or is meant to. */
export const isActive = (task: TaskSummary) =>
  !hasEnded(task) && task.DesiredState !== 'shutdown' && task.DesiredState !== 'remove';

export function taskName({ serviceById, nodeById }: Cluster, { ServiceID, Slot, NodeID, ID }: TaskSummary): string {
  return `${serviceById.get(ServiceID)?.Name ?? 'removed'}.${Slot || (nodeById.get(NodeID)?.Name ?? ID.slice(0, 6))}`;
}

export function taskState({ nodeById }: Cluster, task: TaskSummary): State {
  const label = sentence(task.State);
  if (hasEnded(task)) return { tone: hasFailed(task) ? 'bad' : 'idle', label };
  if (nodeById.get(task.NodeID)?.State === 'down') return { tone: 'bad', label: 'Lost' };
  if (!isActive(task)) return { tone: 'idle', label: 'Stopping' };
  if (task.Unready) return { tone: 'warn', label: 'Not ready' };
  if (task.Role !== undefined) return { tone: 'good', label: sentence(task.Role) };
  return { tone: task.State === 'running' ? 'good' : task.State === 'pending' ? 'warn' : 'busy', label };
}

export function nodeState({ State, Availability, Conditions, Reachability }: NodeSummary): State {
  if (State !== 'ready') return { tone: State === 'down' ? 'bad' : 'warn', label: sentence(State) };
  if (Reachability === 'unreachable') return { tone: 'warn', label: 'Unreachable' };
  if (Availability !== 'active') return { tone: 'idle', label: Availability === 'drain' ? 'Drained' : 'Paused' };
  const [condition] = Conditions;
  return condition ? { tone: 'warn', label: sentence(condition.Label) } : { tone: 'good', label: 'Ready' };
}

export const roleOf = ({ leader }: Cluster, { ID, Role }: NodeSummary) => (ID === leader ? 'Leader' : sentence(Role));

export const rolloutStates = {
  updating: { tone: 'busy', label: 'Updating' },
  paused: { tone: 'warn', label: 'Update paused' },
  completed: { tone: 'good', label: 'Updated' },
  rollback_started: { tone: 'busy', label: 'Rolling back' },
  rollback_paused: { tone: 'bad', label: 'Rollback paused' },
  rollback_completed: { tone: 'warn', label: 'Rolled back' },
} as const satisfies Record<string, State>;

export const runTones = {
  running: 'busy',
  succeeded: 'good',
  failed: 'bad',
  canceled: 'idle',
  skipped: 'warn',
  missed: 'warn',
} as const satisfies Record<string, Tone>;

export function serviceState(service: ServiceSummary): State {
  const { Rollout, Mode, Run, RunningTasks, UnreadyTasks = 0, DesiredTasks, CompletedTasks } = service;
  if (Run === 'none') return { tone: 'idle', label: 'Scheduled' };
  if (Run !== undefined) return { tone: runTones[Run], label: Run === 'running' ? 'Running' : `Last run ${Run}` };
  if (Rollout && !Rollout.State.endsWith('completed')) return rolloutStates[Rollout.State];
  if (service.Skipped) return { tone: 'idle', label: 'Not rerun' };
  if (service.Completed) return { tone: 'idle', label: 'Completed' };
  if (Mode.endsWith('job')) return { tone: RunningTasks > 0 ? 'busy' : 'idle', label: `${CompletedTasks} completed` };
  if (DesiredTasks === 0) return { tone: 'idle', label: 'No tasks' };
  if (RunningTasks - UnreadyTasks >= DesiredTasks) return { tone: 'good', label: 'Running' };
  if (UnreadyTasks > 0 && UnreadyTasks === RunningTasks) return { tone: 'bad', label: 'Not ready' };
  return RunningTasks === 0 ? { tone: 'bad', label: 'Not running' } : { tone: 'warn', label: 'Degraded' };
}

/** Red is left out, because it marks failures. */
const HUES = [255, 75, 165, 305, 205, 125, 345, 50, 280, 100];
const colors = new Map<string, string>();

/** Returns the color of a service. It stays the same while the page is open. */
export function serviceColor({ services }: Cluster, id: string): string {
  if (!colors.has(id))
    for (const { ID } of [...services, { ID: id }])
      if (!colors.has(ID)) colors.set(ID, `oklch(0.78 0.135 ${HUES[colors.size % HUES.length]})`);
  return colors.get(id) ?? '';
}
