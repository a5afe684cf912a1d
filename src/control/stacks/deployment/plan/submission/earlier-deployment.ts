import { stackId } from '../../../../../model/index.ts';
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
  const mayReplace =
    origin === 'deploy' ? !leavesRemains : origin === 'rollback' && stored?.Deployment.Verdict?.State === 'pending';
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
