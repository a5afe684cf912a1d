import { formatList } from '../../base/index.ts';
import type { ServiceSummary } from '../cluster.ts';

/** Returns what a user must confirm before a service is scaled to `replicas`, if that can split its data. */
export function describeSplitRisk(
  { Name, DesiredTasks, UnsharedData }: ServiceSummary,
  replicas: number,
): string | undefined {
  if (UnsharedData === undefined || replicas <= Math.max(1, DesiredTasks)) return undefined;
  return `Each node has its own copy of ${formatList(UnsharedData)}. A replica of ${Name} on another node lacks the existing files, and the others never see what it writes.`;
}
