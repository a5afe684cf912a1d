import { type ClusterProblem, nameOf } from '../model/index.ts';
import type { View } from '../store/index.ts';

/**
 * Returns the problems that ready nodes report about their volume pools.
 *
 * @param showsCause Whether the reader may see all stacks. A cause can name a volume of any of them.
 */
export function poolProblems(view: View, showsCause: boolean): ClusterProblem[] {
  return [...view.list('node')].flatMap((node) => {
    const cause = node.Description?.Internal?.PoolProblem;
    if (cause === undefined || node.Status.State !== 'ready') return [];
    const subject = `the volume pool of ${nameOf('node', node) || node.ID}`;
    return {
      Key: `volume-pool/${node.ID}`,
      Message: `${subject}: ${showsCause ? cause : 'it needs an administrator'}`,
    };
  });
}
