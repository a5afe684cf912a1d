import { formatList } from '../base/index.ts';
import { nameOf } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Returns a warning for each outdated program or kernel, with the ready nodes that report it. */
export function requirementWarnings(view: View): string[] {
  const reports = [...view.list('node')]
    .filter(({ Status }) => Status.State === 'ready')
    .flatMap((node) => (node.Description?.Internal?.UnmetRequirements ?? []).map((problem) => ({ node, problem })));
  const byProblem = Map.groupBy(reports, ({ problem }) => problem);
  return Array.from(byProblem, ([problem, affected]) => {
    const names = affected.map(({ node }) => nameOf('node', node) || node.ID);
    return `on ${formatList(names.sort())}, ${problem}`;
  });
}
