import { formatMs } from '../../base/index.ts';
import type { ContainerSpec } from '../spec/container-spec.ts';
import type { Task } from '../task/task.ts';
import { stopGraceMs } from './policies.ts';

/** Says why a task had to be killed, and how to avoid that. Returns `undefined` for any other task. */
export function describeKill({ Status }: Task, container: ContainerSpec = {}): string | undefined {
  if (Status.Reason !== 'killed') return undefined;
  const cause = `killed, because it had not exited ${formatMs(stopGraceMs(container))} after its stop signal`;
  const longer = 'if it needs more time, raise stop_grace_period';
  // The first process of a container ignores every signal for which it has no handler.
  return container.Init
    ? `${cause}; ${longer}`
    : `${cause}; if it ignores that signal, add "init: true", and ${longer}`;
}
