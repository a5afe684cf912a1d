import {
  cancellationOfDeployment,
  type StackOperation,
  stackId,
  stackOperationId,
} from '../../../../../model/index.ts';
import type { Transaction, View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { allOf } from '../../../../runtime/writes.ts';
import { activeVerdict } from '../../comparison/verdict.ts';
import { nextOperationNumber, operationsInProgress, putDeployment } from '../../revisions/deployments.ts';
import { latestRecord } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { endForRemoval } from './previews.ts';
import { endBlockedDeployment } from './replace-blocked-deployment.ts';
import { endFailingDeployment } from './replace-failing-deployment.ts';

/** Aborts a deployment that is failing or blocked, and returns the stack afterward. Throws `stack-busy` if it must continue. */
export function endEarlierDeployment(
  { view, stack, origin, kept }: ProposedRevision,
  now: number,
  user: string | undefined,
) {
  const stored = view.get('stack', stackId(stack));
  if (origin === 'removal' && stored?.Preview !== undefined) {
    const stopped = endForRemoval(view, stored, now, user);
    return { stored: stopped, history: stopped.History, warnings: [] };
  }
  // A partial deployment cannot replace a failing one that has changed services which it leaves out. It would accept
  // their failing versions as they are.
  const leavesRemains = stored?.Deployment.Services.some(({ Name, Action }) => Action !== 'none' && kept?.has(Name));
  // Visitors get errors while a release waits for its verdict, so a rollback must not have to wait for that.
  const awaitsVerdict = stored !== undefined && activeVerdict(stored.Deployment)?.State === 'pending';
  const mayReplace = origin === 'deploy' ? !leavesRemains : origin === 'rollback' && awaitsVerdict;
  const ended = mayReplace ? endFailingDeployment(view, stored, now) : undefined;
  if (ended === undefined) return { stored, ...endBlockedDeployment(view, stored, now) };
  const { Number: number, Failure } = latestRecord(ended);
  const cause = [Failure?.Service, Failure?.Message].filter(Boolean).join(': ');
  return {
    stored: ended,
    history: ended.History,
    warnings: [`this replaces revision ${number}, which is failing: ${cause}`],
  };
}

/**
 * Returns the write that keeps a deployment and the operations on its stack apart. It also fails if an operation starts
 * between the decision and the commit.
 *
 * @throws {RucheError} `operation-in-progress`
 */
export function lockAgainstOperations(view: View, stack: string, now: number): Transaction {
  const rivals = operationsInProgress(view).filter(({ Operation }) => Operation.Stacks.includes(stack));
  const next = { kind: 'absent', table: 'operation', id: stackOperationId(nextOperationNumber(view)) } as const;
  return allOf([{ preconditions: [next], changes: [] }, ...endFailingRestarts(view, rivals, [stack], now)]);
}

/**
 * Returns the writes that end the operations in the way of a new change. Only a failing restart gives way, because the
 * change may be the fix. Anything else would be left half done.
 *
 * @throws {RucheError} `operation-in-progress`
 */
export function endFailingRestarts(
  view: View,
  rivals: readonly StackOperation[],
  stacks: readonly string[],
  now: number,
): Transaction[] {
  return rivals.map((rival) => {
    const { Kind: kind, Stacks } = rival.Operation;
    const ended = kind === 'restart' ? endFailingDeployment(view, rival, now) : undefined;
    if (ended !== undefined) return putDeployment(ended);
    const isCancelable = cancellationOfDeployment(rival) !== undefined;
    // The caller may not be allowed to see the other stacks of the operation.
    throw controlError('operation-in-progress', {
      kind,
      Stack: Stacks.find((name) => stacks.includes(name)),
      isCancelable,
    });
  });
}
