import type { RestartPolicy, ServiceSpec, Task, TaskTemplate, UpdateConfig } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Bug } from './bug.ts';
import { hearing, seeingSpecs, seeingTemplates, without, writingTasks } from './changed-loop.ts';

/** Specs whose roll-outs and roll-backs have other settings. */
function rolledOut(settings: UpdateConfig) {
  return (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    ...(spec.UpdateConfig !== undefined && { UpdateConfig: { ...spec.UpdateConfig, ...settings } }),
    ...(spec.RollbackConfig !== undefined && { RollbackConfig: { ...spec.RollbackConfig, ...settings } }),
  });
}

/** Templates whose tasks are restarted otherwise. */
function restarted(settings: RestartPolicy) {
  return (template: TaskTemplate): TaskTemplate => ({
    ...template,
    Spec: { ...template.Spec, RestartPolicy: { ...template.Spec.RestartPolicy, ...settings } },
  });
}

/** A new task made of what the service was before. */
function ofSpecBefore(task: Task, view: View): Task {
  const version = view.get('service', task.ServiceID)?.Internal.PreviousSpecVersion;
  if (task.Version.Index !== 0 || version === undefined) return task;
  return { ...task, Internal: { ...task.Internal, SpecVersion: version } };
}

/** Bugs of roll-outs and restarts. */
export const rolloutBugs: readonly Bug[] = [
  {
    name: 'sleeping-updater',
    about: 'a changed service is never rolled out',
    turmoilMs: 60_000,
    seams: () => ({ serviceLoops: without('update') }),
  },
  {
    name: 'ignored-parallelism',
    about: 'a roll-out replaces all slots at once, whatever its parallelism',
    seams: () => ({ loops: seeingSpecs(rolledOut({ Parallelism: 0 })) }),
  },
  {
    name: 'unwatched-update',
    about: 'a roll-out is over as soon as its tasks run',
    seams: () => ({ loops: seeingSpecs(rolledOut({ Monitor: 1 })) }),
  },
  {
    name: 'hasty-hand-over',
    about: 'a start-first roll-out stops first',
    seams: () => ({ loops: seeingSpecs(rolledOut({ Order: 'stop-first' })) }),
  },
  {
    name: 'stale-template',
    about: 'new tasks are made of what the service was before its last change',
    seams: () => ({ loops: writingTasks(ofSpecBefore) }),
  },
  {
    name: 'ignored-condition',
    about: 'whatever has ended is restarted',
    seams: () => ({ loops: seeingTemplates(restarted({ Condition: 'any' })) }),
  },
  {
    name: 'unlimited-attempts',
    about: 'restarts are not counted',
    seed: 7,
    often: ['unhealthy', 'engineFails'],
    seams: () => ({ loops: seeingTemplates(restarted({ MaxAttempts: 0 })) }),
  },
  {
    name: 'ignored-restart-delay',
    about: 'what has ended is restarted at once',
    seams: () => ({ loops: seeingTemplates(restarted({ Delay: 0 })) }),
  },
  {
    name: 'unleft-nodes',
    about: 'that a node is down is not heard by those who restart tasks',
    often: ['partition'],
    seams: () => ({
      serviceLoops: hearing('restart', (commit) => ({
        ...commit,
        changes: commit.changes.filter(({ table, after }) => table !== 'node' || after?.Status.State !== 'down'),
      })),
    }),
  },
  {
    name: 'unmanned-nodes',
    about: 'global services get no tasks on nodes that come or come back',
    turmoilMs: 30_000,
    seed: 2,
    seams: () => ({
      serviceLoops: hearing('global', (commit) => ({
        ...commit,
        changes: commit.changes.filter(({ table }) => table !== 'node'),
      })),
    }),
  },
  {
    name: 'restless-loop',
    about: 'a loop always wants to act at once, and decides nothing',
    seams: () => ({
      loops: (loops) =>
        loops.map((loop) => ({
          name: loop.name,
          start: (view) => loop.start(view),
          mark: (commit) => loop.mark(commit),
          act: (view, context) => loop.act(view, context),
          nextDeadline: () => 0,
        })),
    }),
  },
];
