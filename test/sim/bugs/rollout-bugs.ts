import type { RestartPolicy, ServiceSpec, Task, TaskTemplate, UpdateConfig } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { budgetPlan } from '../plan/named-plans.ts';
import type { Bug } from './bug.ts';
import { mapCommits, mapReadSpecs, mapReadTemplates, mapWrittenTasks, withoutLoop } from './loop-wrappers.ts';

/** Overrides the update and rollback settings of a spec. */
function withUpdateConfig(settings: UpdateConfig) {
  return (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    ...(spec.UpdateConfig !== undefined && { UpdateConfig: { ...spec.UpdateConfig, ...settings } }),
    ...(spec.RollbackConfig !== undefined && { RollbackConfig: { ...spec.RollbackConfig, ...settings } }),
  });
}

/** Overrides the restart policy of a template. */
function withRestartPolicy(settings: RestartPolicy) {
  return (template: TaskTemplate): TaskTemplate => ({
    ...template,
    Spec: { ...template.Spec, RestartPolicy: { ...template.Spec.RestartPolicy, ...settings } },
  });
}

/** Makes a new task use the service's previous spec version. */
function withPreviousSpec(task: Task, view: View): Task {
  const version = view.get('service', task.ServiceID)?.Internal.PreviousSpecVersion;
  if (task.Version.Index !== 0 || version === undefined) return task;
  return { ...task, Internal: { ...task.Internal, SpecVersion: version } };
}

/** Bugs in rolling updates and restarts. */
export const rolloutBugs: readonly Bug[] = [
  {
    name: 'disabled-updater',
    description: 'a service update is never rolled out',
    faultPhaseMs: 60_000,
    seams: () => ({ serviceLoops: withoutLoop('update') }),
  },
  {
    name: 'ignored-parallelism',
    description: 'an update replaces all slots simultaneously, ignoring its parallelism',
    seams: () => ({ loops: mapReadSpecs(withUpdateConfig({ Parallelism: 0 })) }),
  },
  {
    name: 'ignored-budget',
    description: 'updates and drains ignore ruche.max-unavailable',
    plan: budgetPlan,
    symptom: 'with a budget of',
    seams: () => ({
      loops: mapReadSpecs((spec) => ({ ...spec, Labels: { ...spec.Labels, 'ruche.max-unavailable': 'unlimited' } })),
    }),
  },
  {
    name: 'ignored-monitor-period',
    description: 'an update completes as soon as its tasks run, ignoring the monitor period',
    seams: () => ({ loops: mapReadSpecs(withUpdateConfig({ Monitor: 1 })) }),
  },
  {
    name: 'ignored-start-first',
    description: 'a start-first update stops the old task first',
    seams: () => ({ loops: mapReadSpecs(withUpdateConfig({ Order: 'stop-first' })) }),
  },
  {
    name: 'stale-template',
    description: "new tasks are created from the service's previous spec",
    seams: () => ({ loops: mapWrittenTasks(withPreviousSpec) }),
  },
  {
    name: 'ignored-condition',
    description: 'every terminated task is restarted, ignoring the restart condition',
    seams: () => ({ loops: mapReadTemplates(withRestartPolicy({ Condition: 'any' })) }),
  },
  {
    name: 'unlimited-attempts',
    description: 'restart attempts are not limited',
    seed: 7,
    emphasizedFaults: ['unhealthy', 'engineFails'],
    seams: () => ({ loops: mapReadTemplates(withRestartPolicy({ MaxAttempts: 0 })) }),
  },
  {
    name: 'ignored-restart-delay',
    description: 'terminated tasks are restarted without the restart delay',
    seams: () => ({ loops: mapReadTemplates(withRestartPolicy({ Delay: 0 })) }),
  },
  {
    name: 'missed-node-down',
    description: 'the restart loop misses nodes going down',
    emphasizedFaults: ['partition'],
    seams: () => ({
      serviceLoops: mapCommits('restart', (commit) => ({
        ...commit,
        changes: commit.changes.filter(({ table, after }) => table !== 'node' || after?.Status.State !== 'down'),
      })),
    }),
  },
  {
    name: 'missing-global-tasks',
    description: 'global services get no tasks on nodes that join or come back',
    faultPhaseMs: 30_000,
    seed: 2,
    seams: () => ({
      serviceLoops: mapCommits('global', (commit) => ({
        ...commit,
        changes: commit.changes.filter(({ table }) => table !== 'node'),
      })),
    }),
  },
  {
    name: 'spinning-loop',
    description: 'a loop always requests an immediate reconcile pass and makes no progress',
    seams: () => ({
      loops: (loops) =>
        loops.map((loop) => ({
          name: loop.name,
          start: (view) => loop.start(view),
          mark: (commit) => loop.mark(commit),
          reconcile: (view, context) => loop.reconcile(view, context),
          nextDeadline: () => 0,
        })),
    }),
  },
];
