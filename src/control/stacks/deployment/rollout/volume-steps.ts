import {
  describeVolumes,
  nextLoader,
  type ServiceProgress,
  type StoredStack,
  type VolumeStep,
  type VolumeSteps,
} from '../../../../model/index.ts';
import { latestRecord, withLatestRecord } from '../revisions/lookup.ts';
import { failDeployment } from './fail-deployment.ts';
import { withDeployment, withPause } from './progress.ts';
import { planSnapshots } from './release-snapshots.ts';
import { followOperation, type OperationContext, startOperation } from './run-operation.ts';

/** Reports whether the next step has its turn. One that loads a dump waits until the rollout has started its service. */
export function isStepDue({ Deployment }: StoredStack, steps: VolumeSteps): boolean {
  const loader = nextLoader(steps);
  if (loader === undefined) return steps.Remaining.length > 0;
  return Deployment.Services.some((entry) => entry.Name === loader && hasStarted(entry));
}

/** A new service need not pass its monitor period first, because the restore replaces its tasks and monitors those. */
function hasStarted({ Action, State, Ready, Desired }: ServiceProgress): boolean {
  return State === 'done' || (State === 'rolling' && Action === 'create' && Ready > 0 && Ready >= Desired);
}

export function advanceVolumeSteps(stack: StoredStack, steps: VolumeSteps, context: OperationContext): StoredStack {
  const [step] = steps.Remaining;
  if (step === undefined) return stack;
  return steps.IsRunning ? awaitStep(stack, steps, step, context) : startStep(stack, steps, step, context);
}

function startStep(stack: StoredStack, steps: VolumeSteps, step: VolumeStep, context: OperationContext): StoredStack {
  const start = startOperation(stack, { kind: 'step', step }, context);
  if (start.state === 'started')
    return withDeployment(stack, { VolumeSteps: { ...steps, Started: [...steps.Started, start.id], IsRunning: true } });
  if (start.state === 'needless') return completeStep(stack, steps, context);
  return start.state === 'waiting' ? withPause(stack, start.reason) : fail(stack, step, start.reason, context);
}

function awaitStep(stack: StoredStack, steps: VolumeSteps, step: VolumeStep, context: OperationContext): StoredStack {
  const result = followOperation(context.view, steps.Started.at(-1));
  if (result.state === 'failed') return fail(stack, step, result.reason, context);
  if (result.state === 'complete') return completeStep(stack, steps, context);
  return withPause(stack, `waiting for the ${step.Kind} of ${volumesOf(step)}`);
}

function completeStep(
  stack: StoredStack,
  { Remaining, Started }: VolumeSteps,
  { view, now }: OperationContext,
): StoredStack {
  const next = withDeployment(stack, { VolumeSteps: { Remaining: Remaining.slice(1), Started }, ProgressAt: now });
  if (Remaining.length > 1) return next;
  // A preview has no snapshots.
  if (stack.Preview !== undefined) return { ...next, Preview: { ...stack.Preview, IsComplete: true } };
  if (latestRecord(stack).Snapshots === undefined) return next;
  // The moved volumes have new generations.
  return withLatestRecord(next, { Snapshots: planSnapshots(view, stack.Spec.Name) });
}

function fail(stack: StoredStack, step: VolumeStep, reason: string, { view, now }: OperationContext): StoredStack {
  return failDeployment(view, stack, { Message: `cannot ${step.Kind} ${volumesOf(step)}: ${reason}` }, now);
}

function volumesOf({ Approved }: VolumeStep): string {
  return describeVolumes(Approved.Volumes.map(({ Name }) => Name));
}
