import { formatList } from '../base/index.ts';
import { nameOf, recordingErrorOf } from '../model/index.ts';
import type { View } from '../store/index.ts';

const subjects = [
  ['Logs', 'logs of removed tasks or of requests were not kept'],
  ['Usage', 'resource usage is not being stored'],
] as const;

/** Returns a warning for the nodes that fail to keep logs, and one for those that fail to store their usage. */
export function recordingWarnings(view: View): string[] {
  const nodes = [...view.list('node')];
  return subjects.flatMap(([subject, problem]) => {
    const failures = nodes.flatMap((node) => {
      const error = recordingErrorOf(node, subject);
      return error === undefined ? [] : `${nameOf('node', node) || node.ID} (${error})`;
    });
    if (failures.length === 0) return [];
    return `${problem} on ${formatList(failures.sort())}: check the daemon log and the state directory there`;
  });
}
