import { latestRecord, servicesOfStack } from '../control/index.ts';
import type { ClusterProblem, Permissions } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Returns a warning for each visible stack that a failed deployment has left between two revisions. */
export function stackProblems(view: View, permissions: Permissions | undefined): ClusterProblem[] {
  return Array.from(view.list('stack')).flatMap((stack) => {
    const { Name } = stack.Spec;
    const { State, Number: revision } = latestRecord(stack);
    if (State !== 'failed' && State !== 'rollback-failed') return [];
    if (permissions?.views(Name) === false || servicesOfStack(view, Name).size === 0) return [];
    const outcome = State === 'failed' ? 'was not rolled back' : 'so did its rollback';
    const advice = `see "ruche stack history ${Name}", and deploy it again or roll it back`;
    return {
      Key: `stack/${Name}`,
      Message: `revision ${revision} of stack ${Name} failed, and ${outcome}: ${advice}`,
      Stack: Name,
    };
  });
}
