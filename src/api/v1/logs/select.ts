/** Decides which of the logs that nodes list belong in a search. */
import { verifyTask } from '../../../ca/index.ts';
import { stackOf } from '../../../control/index.ts';
import type { TaskLog } from '../../../engine/index.ts';
import { fixedTimestampOf, type NodeId, type Permissions, parseInstant } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { stackOfTaskId } from '../../access/filters.ts';
import type { LogQuery } from './query.ts';

/** The last lines of a container can be stamped shortly after it has exited. */
const END_MARGIN_MS = 5_000;

export interface NodeLog extends TaskLog {
  readonly nodeId: NodeId;
}

/**
 * Reports whether a log's task really ran on the node that lists it, and whether the caller may see it.
 *
 * The store answers both questions while it has the task. After that, the signature does. The caller must then see the
 * stack in which the task started, and also the current stack of the service, so a reused name or a changed stack label
 * reveals nothing.
 *
 * @param permissions Undefined for a caller with full access.
 */
export function isVisibleLog(view: View, permissions: Permissions | undefined, log: NodeLog): boolean {
  const views = (stack: string | undefined) => permissions?.views(stack) ?? true;
  const task = view.get('task', log.taskId);
  const service = view.get('service', log.serviceId);
  if (task !== undefined) {
    const name = view.template(task.ServiceID, task.Internal.SpecVersion)?.ServiceName;
    const isSameService = task.ServiceID === log.serviceId && name === log.serviceName;
    return isSameService && task.NodeID === log.nodeId && task.Slot === log.slot && views(stackOfTaskId(view, task.ID));
  }
  const key = view.cluster()?.Internal.LogKey;
  const signed = key === undefined || log.signature === undefined ? undefined : verifyTask(key, log, log.signature);
  return signed !== undefined && views(signed.stack) && (service === undefined || views(stackOf(service)));
}

/** Returns the log of each replica's most recent task that has ended. A global service has one replica on each node. */
export function previousLogs(logs: readonly NodeLog[]): NodeLog[] {
  const newest = new Map<string, NodeLog>();
  for (const log of logs) {
    const replica = `${log.serviceName} ${log.slot === 0 ? log.nodeId : log.slot}`;
    if (log.endedAt !== undefined && log.createdAt >= (newest.get(replica)?.createdAt ?? '')) newest.set(replica, log);
  }
  return [...newest.values()];
}

/** Returns a function that reports whether a log can have lines in the time range of a search. */
export function timeRangeFilter({ since, until }: Pick<LogQuery, 'since' | 'until'>): (log: TaskLog) => boolean {
  const earliestEnd = since === undefined ? '' : fixedTimestampOf((parseInstant(since) ?? 0) - END_MARGIN_MS);
  return ({ createdAt, endedAt, loss }) => {
    // An engine reports the zero time if it does not know the end.
    const hasEndedBefore = endedAt !== undefined && endedAt >= createdAt && endedAt < earliestEnd;
    // A lost log also stands for earlier ones.
    return !hasEndedBefore && (until === undefined || createdAt < until || loss !== undefined);
  };
}
