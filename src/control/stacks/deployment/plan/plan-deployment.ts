import { unreachable } from '../../../../base/index.ts';
import { stackId } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { Finding } from '../../../runtime/write-context.ts';
import { contentOf, requireRecord, requireStack } from '../revisions/lookup.ts';
import { dataRollbackTarget } from '../rollout/release-snapshots.ts';
import type { DeployRequest, PlanInputs, PlanRequest, RequestInputs } from './inputs.ts';
import { withCurrentNodes } from './placement/colocation.ts';
import { proposeCloneStage } from './propose-clone.ts';
import { emptyRevision, type ProposedRevision, requestedRevision, withFindings } from './proposed-revision.ts';
import { proposeRollback } from './rollback/propose-rollback.ts';
import { rollbackTarget } from './rollback/rollback-target.ts';
import { PLAN_STEPS, type PlanStep } from './steps.ts';
import { admitServices } from './submission/admit-services.ts';
import { notesOfChecks, repeatedNotes } from './submission/findings.ts';
import { decideSubmission, type Submission } from './submission/submit.ts';
import { formerNameWarnings } from './volumes/former-name.ts';

/** What a request would do, and the state on which that was decided. */
export interface DeploymentPlan {
  /** The store as it is before the revision's networks, secrets, configs and volume records are created. */
  readonly view: View;
  /** The index of that view when the plan was made. The view itself follows later writes. */
  readonly index: number;
  readonly proposed: ProposedRevision;
  readonly submission: Submission;
  /** All notes and questions, in the order in which they were found. */
  readonly findings: readonly Finding[];
  /** Those of the notes that the plan of the running revision had too. */
  readonly repeatedNotes: readonly Finding[];
}

/**
 * Plans a deployment, a rollback or the removal of a stack. The function is pure, so a dry run and a real one get the same plan.
 *
 * To apply a plan, commit `proposed.preparations`, which create its networks, secrets, configs and volume records. Then plan
 * again with the same inputs. The second plan has no preparations left, and its `submission.transaction` starts the rollout.
 *
 * @param steps Only the simulator passes others, to plant bugs in them.
 * @throws {RucheError} If the request is invalid or not authorized, or `stack-conflict` with the messages of all refusals.
 */
export function planDeployment(
  view: View,
  request: PlanRequest,
  inputs: PlanInputs,
  steps: readonly PlanStep[] = PLAN_STEPS,
): DeploymentPlan {
  const admitted = admitServices(propose(view, request, inputs, steps), request, inputs);
  return decide(view, withFindings(admitted, inputs.findings ?? []), request, inputs);
}

/**
 * Completes a plan with the facts about the services that it changes. Those facts change no spec, so the planning steps
 * run again only if the store has changed while they were gathered.
 *
 * @param view The store as it is now.
 */
export function withChangeFacts(
  view: View,
  plan: DeploymentPlan,
  request: PlanRequest,
  inputs: PlanInputs,
): DeploymentPlan {
  const isCurrent = view === plan.view && view.index === plan.index;
  return isCurrent ? decide(view, plan.proposed, request, inputs) : planDeployment(view, request, inputs);
}

function decide(view: View, proposed: ProposedRevision, request: PlanRequest, inputs: PlanInputs): DeploymentPlan {
  const { submission, findings } = decideSubmission(proposed, request, inputs);
  const notes = [...findings, ...notesOfChecks(submission.checks)];
  const repeated = repeatedNotes(view.get('stack', stackId(proposed.stack)), notes);
  const renames = request.kind === 'deploy' ? formerNameWarnings(proposed, inputs.caller.permissions) : [];
  return {
    view,
    index: view.index,
    proposed,
    submission,
    findings: [...findings, ...renames],
    repeatedNotes: repeated,
  };
}

function propose(
  view: View,
  request: PlanRequest,
  inputs: RequestInputs,
  steps: readonly PlanStep[],
): ProposedRevision {
  switch (request.kind) {
    case 'deploy':
      return runSteps(view, request, inputs, steps);
    case 'rollback':
      return copyRevision(view, request, inputs);
    case 'removal':
      return emptyRevision(view, request.stack, 'removal');
    case 'clone':
      return proposeCloneStage(view, request, inputs);
    default:
      return unreachable(request);
  }
}

function runSteps(
  view: View,
  request: DeployRequest,
  inputs: RequestInputs,
  steps: readonly PlanStep[],
): ProposedRevision {
  const { stack, services } = request.accepted;
  let proposed = requestedRevision(view, stack, services);
  for (const step of steps) proposed = step.run(proposed, request, inputs);
  return proposed;
}

/**
 * Proposes a copy of an earlier revision for a rollback. The planning steps do not run, because that revision passed
 * through them when it was first deployed.
 */
function copyRevision(
  view: View,
  request: Extract<PlanRequest, { kind: 'rollback' }>,
  { now, random, caller }: RequestInputs,
): ProposedRevision {
  const stack = requireStack(view, request.stack);
  const requested = request.revision === undefined ? undefined : requireRecord(stack, `${request.revision}`);
  const withData = request.withData ? dataRollbackTarget(stack, requested) : undefined;
  const number = withData?.number ?? rollbackTarget(view, stack, requested);
  caller.authorizeNetworks(contentOf(view, stack, number).Networks.flatMap(({ Spec }) => Spec ?? []));
  const { permissions, visible } = caller;
  const proposed = proposeRollback(view, stack, number, { now, random, permissions, visible });
  return { ...withCurrentNodes(proposed), ...(withData && { restores: withData.snapshots }) };
}
