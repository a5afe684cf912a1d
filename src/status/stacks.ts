import { formatList, type Instant } from '../base/index.ts';
import type { Remedy } from '../contract/index.ts';
import { canRollBack, latestRecord, servicesOfStack, variableStatuses } from '../control/index.ts';
import { advise, type ClusterProblem, orRun, type Permissions, stackOfClone, toMessage } from '../model/index.ts';
import { stacksFor, type View } from '../store/index.ts';

const SHORTENED_HISTORY_WARNING_MS = 24 * 60 * 60_000;

/** Returns a warning for each visible stack that a failed deployment has left between two revisions. */
export function stackProblems(
  view: View,
  permissions: Permissions | undefined,
): Array<ClusterProblem & { Remedies: Remedy[] }> {
  return stacksFor(view, 'health').flatMap((stack) => {
    const { Name } = stack.Spec;
    const { State, Number: revision } = latestRecord(stack);
    if (State !== 'failed' && State !== 'rollback-failed') return [];
    if (permissions?.views(Name) === false || servicesOfStack(view, Name).size === 0) return [];
    const outcome = State === 'failed' ? 'was not rolled back' : 'so did its rollback';
    const history: Remedy = { Kind: 'list-revisions', Stack: Name };
    const rollbacks: Remedy[] = canRollBack(view, stack) ? [{ Kind: 'roll-back-stack', Stack: Name }] : [];
    const advice = advise`see "${history}", and deploy it again${orRun(rollbacks[0])}`;
    return {
      Key: `stack/${Name}`,
      Message: `revision ${revision} of stack ${Name} failed, and ${outcome}: ${advice}`,
      Stack: Name,
      Remedies: [history, ...rollbacks],
    };
  });
}

/** Returns a warning for each visible stack that runs without the latest change of its variables. It does not affect the health. */
export function variableWarnings(
  view: View,
  permissions: Permissions | undefined,
): Array<{ Message: string; Stack: string; Remedies?: Remedy[] }> {
  return Array.from(view.list('stackVariables')).flatMap(({ Spec: { Stack } }) => {
    if (permissions?.views(Stack) === false || servicesOfStack(view, Stack).size === 0) return [];
    const pending = variableStatuses(view, Stack).filter(({ State }) => State === 'changed' || State === 'removed');
    if (pending.length === 0) return [];
    const names = formatList(pending.map(({ Name }) => Name));
    return {
      ...toMessage(
        advise`stack ${Stack} has changes of variables that are not deployed (${names}): apply them with "${{ Kind: 'deploy' }}", or review them with "${{ Kind: 'list-variables', Stack }}"`,
      ),
      Stack,
    };
  });
}

/**
 * Returns a warning for each visible stack that has lost old revisions to a full disk within the last day. Its operators may have
 * done nothing, because another stack can have filled the disk. The warning does not affect the health.
 *
 * @param now The store time.
 */
export function shortenedHistoryWarnings(
  view: View,
  permissions: Permissions | undefined,
  now: Instant,
): Array<{ Message: string; Stack: string }> {
  return stacksFor(view, 'health').flatMap(({ Spec: { Name }, History, HistoryShortened }) => {
    if (HistoryShortened === undefined || now - HistoryShortened.At > SHORTENED_HISTORY_WARNING_MS) return [];
    if (permissions?.views(Name) === false) return [];
    const cause = `${HistoryShortened.Manager} was low on disk space`;
    const advice = 'to keep more, free up space or enlarge the disk';
    const Message = `stack ${Name} has lost old revisions and keeps ${History.length}, because ${cause}: ${advice}`;
    return { Message, Stack: Name };
  });
}

/** Returns a warning for each visible preview whose volumes the leader cannot delete. */
export function previewWarnings(
  view: View,
  permissions: Permissions | undefined,
): Array<{ Message: string; Stack: string }> {
  return Array.from(view.list('stack')).flatMap(({ Spec: { Name }, Preview }) =>
    Preview?.RemovalError === undefined || permissions?.views(Name) === false
      ? []
      : {
          Message: `the ${stackOfClone(Name) ? 'clone' : 'preview'} ${Name} is removed, but ${Preview.RemovalError}`,
          Stack: Name,
        },
  );
}
