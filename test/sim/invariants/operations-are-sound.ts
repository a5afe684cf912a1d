import { isJob, type Service, STACK_LABEL, type StackOperation, stackId, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { paramsOf } from '../workload/service-spec.ts';
import { runsToCompletion } from '../world/images.ts';
import type { Invariant } from './invariant.ts';

const name = 'operations-are-sound';

/** `convergence` checks that every operation ends. */
export const operationsAreSound: Invariant = {
  name,
  description:
    'an operation that succeeds leaves its services working or completed, a rotation is final or undone, and no completed job runs again unless a user asks',
  observe(world) {
    /** The jobs and one-shot services whose last run with an image has completed, as `name image`. */
    const completed = new Set<string>();
    /** The IDs of those that a rollback or a rotation has written since, with the Raft index of that write. */
    const resting = new Map<string, number>();
    const keyOf = ({ Spec }: Service) => `${Spec.Name} ${paramsOf(Spec).image}`;

    const onServiceWritten = (view: View, service: Service) => {
      const isRequested = isRunRequested(view, service);
      if (isRequested) completed.delete(keyOf(service));
      if (!isRequested && completed.has(keyOf(service))) resting.set(service.ID, service.Version.Index);
      else resting.delete(service.ID);
    };
    const onTaskWritten = (view: View, task: Task, isNew: boolean) => {
      const service = view.get('service', task.ServiceID);
      if (service === undefined || !runsOnce(service)) return;
      if (isNew && task.Version.Index > (resting.get(service.ID) ?? Number.POSITIVE_INFINITY))
        world.fail(name, `${service.Spec.Name} runs again, although it has completed and nobody has asked`);
      const isCurrent = task.Internal.SpecVersion === service.Internal.SpecVersion;
      if (isCurrent && task.Status.State === 'complete') completed.add(keyOf(service));
    };
    const onPhaseChanged = (view: View, operation: StackOperation) => {
      const { Operation, Deployment, History } = operation;
      const problem = checkPhase(view, operation);
      if (problem !== undefined) world.fail(name, `${Operation.Kind} ${Operation.Number} ${problem}`);
      if (Deployment.Phase === 'ended') world.count(`branch ${Operation.Kind} ${History[0]?.State}`);
    };
    return {
      onCommit({ changes }, view) {
        for (const { table, before, after } of changes) {
          if (after === undefined) continue;
          if (table === 'service' && before?.Version.Index !== after.Version.Index) onServiceWritten(view, after);
          if (table === 'task') onTaskWritten(view, after, before === undefined);
          if (table === 'operation' && before?.Deployment.Phase !== after.Deployment.Phase) onPhaseChanged(view, after);
        }
      },
    };
  },
};

function runsOnce({ Spec, Internal }: Service): boolean {
  const { image, replicas, mode } = paramsOf(Spec);
  const isSingle = replicas === 1 && !mode.startsWith('global');
  return Spec.Labels?.[STACK_LABEL] !== undefined && Internal.Cron === undefined && isSingle && runsToCompletion(image);
}

/** Reports whether a write belongs to a deployment of a user's files, or to a restart that names the service. */
function isRunRequested(view: View, service: Service): boolean {
  const record = view.get('stack', stackId(service.Spec.Labels?.[STACK_LABEL] ?? ''))?.History.at(-1);
  if (record?.Origin === 'deploy' && record.State === 'deploying') return true;
  return [...view.list('operation')].some(
    ({ Operation, Deployment }) =>
      Operation.Kind === 'restart' &&
      Deployment.Phase === 'rollout' &&
      Deployment.Services.some(({ Name, Action }) => Name === service.Spec.Name && Action !== 'none'),
  );
}

function checkPhase(view: View, operation: StackOperation): string | undefined {
  const { Phase, Rollback, Services } = operation.Deployment;
  if (Phase === 'ended') return checkRotation(view, operation);
  if (Phase !== 'removal' || Rollback !== undefined || Services.some(({ State }) => State === 'failed'))
    return undefined;
  const idle = Services.find(({ Name, Action, Message, StartedAt = 0 }) => {
    const [service] = view.byName('service', Name);
    // The result names a neighbor that was failing before. A global service has no task while all nodes are drained.
    if (service === undefined || (Action === 'none' && Message) || paramsOf(service.Spec).mode === 'global')
      return false;
    if (isJob(service.Spec) && Action === 'update') return false;
    const tasks = [...view.tasksOfService(service.ID)];
    const mustRun = Action === 'restart' || Action === 'run' || !runsOnce(service);
    if (!mustRun) return false;
    // A task can end between the decision and its commit.
    return !tasks.some(({ Status, Internal }) => {
      if (Action !== 'none' && Internal.AppliedAt < StartedAt && Status.State !== 'running') return false;
      if (runsOnce(service)) return Status.State === 'complete';
      return (
        Status.State === 'running' || (Internal.RanSince !== undefined && Internal.AppliedAt > view.storeTime - 5_000)
      );
    });
  });
  return idle && `succeeds, although ${idle.Name} neither runs nor has completed`;
}

function checkRotation(view: View, { Operation, History }: StackOperation): string | undefined {
  if (Operation.Kind !== 'rotation') return undefined;
  const state = History[0]?.State;
  const isUsed = (id: string) => [...view.find('service', 'secret', id)].length > 0;
  if (state === 'rolled-back' && isUsed(Operation.Successor.ID)) return 'is rolled back, but its content is in use';
  if (state === 'succeeded' && Operation.Replaced.some(({ ID }) => isUsed(ID))) return 'leaves the old content in use';
  return undefined;
}
