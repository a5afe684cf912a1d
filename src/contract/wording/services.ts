import { formatList } from '../../base/index.ts';
import type { ServiceSummary } from '../cluster.ts';

/** Returns what a user must confirm before a service is scaled to `replicas`, if that can split its data or gives it more writers. */
export function describeSplitRisk(
  { Name, DesiredTasks, UnsharedData, SharesDataWhenScaled }: ServiceSummary,
  replicas: number,
): string | undefined {
  if (UnsharedData === undefined || replicas <= Math.max(1, DesiredTasks)) return undefined;
  if (SharesDataWhenScaled)
    return `The replicas of ${Name} will all write to ${formatList(UnsharedData)}, which corrupts most databases. They run on one node, and fail together.`;
  return `Each node has its own copy of ${formatList(UnsharedData)}. A replica of ${Name} on another node lacks the existing files, and the others never see what it writes.`;
}
