import { describeMissingPrimary, needsPrimary } from '../../control/replicas/tasks/index.ts';
import { autoscalePolicy, runStates, type UpdateState } from '../../model/index.ts';
import { summarizeService } from '../../status/index.ts';
import { type Commit, servicesFor, type View } from '../../store/index.ts';
import { counter, gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

const updateStates: readonly UpdateState[] = [
  'updating',
  'paused',
  'completed',
  'rollback_started',
  'rollback_paused',
  'rollback_completed',
];

const runResults = runStates.filter((state) => state !== 'running');

/** Counts the tasks that replaced one that exited or failed. A restart creates a new task, so they are counted by slot. */
export class RestartCounts {
  readonly #services = new Map<string, Map<string, number>>();

  /** Only the leader counts, because another manager may be replaying old commits. */
  record({ changes }: Commit, isLeader: boolean): void {
    for (const change of changes) {
      if (change.table === 'service' && change.after === undefined) this.#services.delete(change.id);
      if (!isLeader || change.table !== 'task' || change.before !== undefined) continue;
      if (change.after?.Internal.IsRestart !== true) continue;
      const { ServiceID, Slot, NodeID, JobIteration } = change.after;
      // A job can have any number of slots, so they share one series.
      const slot = JobIteration === undefined ? String(Slot || NodeID) : '';
      const slots = this.#services.get(ServiceID) ?? new Map<string, number>();
      this.#services.set(ServiceID, slots.set(slot, (slots.get(slot) ?? 0) + 1));
    }
  }

  /** Returns the slots of a service that had restarts. The slot of a global service is a node ID. */
  of(serviceId: string): ReadonlyArray<readonly [slot: string, count: number]> {
    return [...(this.#services.get(serviceId) ?? [])];
  }
}

/** Returns the replica counts, the update state and the restarts of each service. */
export function serviceMetrics(view: View, restarts: RestartCounts): Metric[] {
  const services = servicesFor(view, 'status').map((service) => {
    const summary = summarizeService(view, service);
    const { Cron, Autoscale } = service.Internal;
    return {
      ...summary,
      Cron,
      Autoscale,
      hasPrimary: needsPrimary(service) ? Number(describeMissingPrimary(view, service) === undefined) : undefined,
      policy: autoscalePolicy(service.Spec),
      labels: { service: summary.Name, stack: summary.Stack ?? '', mode: summary.Mode },
    };
  });
  const each = (read: (service: (typeof services)[number]) => number | undefined) =>
    services.flatMap((service) => {
      const value = read(service);
      return value === undefined ? [] : { labels: service.labels, value };
    });
  const seconds = (ms: number | undefined) => ms && ms / 1_000;
  return [
    gauge(
      'ruche_cron_next_run_timestamp_seconds',
      'Time of the next run of a scheduled job',
      each(({ Cron }) => seconds(Cron?.NextAt)),
    ),
    gauge(
      'ruche_cron_last_success_timestamp_seconds',
      'Time at which the last successful run of a scheduled job ended',
      each(({ Cron }) => seconds(Cron?.LastSuccessAt)),
    ),
    counter(
      'ruche_cron_runs_total',
      'Number of runs and scheduled times of a job that have ended with this result',
      services.flatMap(({ labels, Cron }) =>
        Cron === undefined
          ? []
          : runResults.map((result) => ({ labels: { ...labels, result }, value: Cron.Totals[result] ?? 0 })),
      ),
    ),
    gauge(
      'ruche_autoscale_replicas_min',
      'Fewest replicas that autoscaling may run',
      each(({ policy }) => policy?.min),
    ),
    gauge(
      'ruche_autoscale_replicas_max',
      'Most replicas that autoscaling may run',
      each(({ policy }) => policy?.max),
    ),
    gauge(
      'ruche_autoscale_limited',
      'Whether an autoscaled service needs more than its maximum, or has no usage samples',
      each(({ policy, Autoscale }) => policy && Number(Autoscale?.Obstacle !== undefined)),
    ),
    gauge(
      'ruche_service_replicas_desired',
      'Number of tasks that a service should run',
      services.map(({ labels, DesiredTasks }) => ({ labels, value: DesiredTasks })),
    ),
    gauge(
      'ruche_service_replicas_running',
      'Number of running tasks of a service',
      services.map(({ labels, RunningTasks }) => ({ labels, value: RunningTasks })),
    ),
    gauge(
      'ruche_service_replicas_ready',
      'Number of running tasks of a service that do not fail a readiness probe',
      services.map(({ labels, RunningTasks, UnreadyTasks = 0 }) => ({ labels, value: RunningTasks - UnreadyTasks })),
    ),
    gauge(
      'ruche_service_has_primary',
      'Whether a service with a primary probe has a primary that is ready',
      each(({ hasPrimary }) => hasPrimary),
    ),
    gauge(
      'ruche_service_update_state',
      'Whether the latest update of a service is in this state',
      services.flatMap(({ labels, Rollout }) =>
        updateStates.map((state) => ({ labels: { ...labels, state }, value: Number(Rollout?.State === state) })),
      ),
    ),
    counter(
      'ruche_service_restarts_total',
      'Number of restarts in a service while this manager was the leader',
      services.map(({ labels, ID }) => ({ labels, value: restarts.of(ID).reduce((sum, [, count]) => sum + count, 0) })),
    ),
    counter(
      'ruche_task_restarts_total',
      'Number of restarts in a slot while this manager was the leader',
      services.flatMap(({ labels, ID }) =>
        restarts.of(ID).map(([slot, value]) => ({ labels: { ...labels, slot }, value })),
      ),
    ),
  ];
}
