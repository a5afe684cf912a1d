import { type Clock, Semaphore, wallTime } from '../../base/index.ts';
import type { TaskUsage, UsageReader } from '../../control/index.ts';
import { type NodeId, USAGE_INTERVAL_MS, type UsageQuery, type UsageReport } from '../../model/index.ts';
import { type DiskThresholds, spareBytes } from '../../os/index.ts';

const PARALLELISM = 32;
/** A sample is requested only after this time, when the nodes have taken it. */
const SETTLE_MS = 2_000;

/**
 * Creates the source of samples for the autoscaler and for clones. It asks each node once for each sample, however many
 * services run there.
 *
 * @param thresholds Those of this node. The other nodes are assumed to have the same ones.
 */
export function taskUsageReader(
  wall: Pick<Clock, 'now'>,
  thresholds: DiskThresholds,
  query: (node: NodeId, query: UsageQuery) => Promise<UsageReport>,
): UsageReader {
  const permits = new Semaphore(PARALLELISM);
  const reports = new Map<NodeId, Promise<TaskUsage>>();
  let reportsOrigin = 0;

  const read = async (id: NodeId, origin: number): Promise<TaskUsage> => {
    // A node that is a little late still has the previous sample.
    const { latest, points } = await permits.run(() => query(id, { kind: 'node', id, maxAge: 1, origin }));
    const usage = new Map(latest.map(({ id: task, values: [cpu = 0, memory = 0] }) => [task, { cpu, memory }]));
    const [cpu = 0, totalCpu = 0, memory = 0, totalMemory, usedBytes = 0, totalBytes = 0] = points.at(-1)?.values ?? [];
    if (totalMemory === undefined) return usage;
    const disk = spareBytes({ totalBytes, freeBytes: totalBytes - usedBytes }, thresholds);
    const left = { cpu: totalCpu - cpu, memory: totalMemory - memory, ...(totalBytes > 0 && { disk }) };
    return usage.set(id, left);
  };

  return async (nodes) => {
    const origin = Math.floor((wallTime(wall) - SETTLE_MS) / USAGE_INTERVAL_MS) * USAGE_INTERVAL_MS;
    if (origin !== reportsOrigin) reports.clear();
    reportsOrigin = origin;
    const outcomes = await Promise.allSettled(
      nodes.map(async (id) => {
        const report = reports.get(id) ?? read(id, origin);
        reports.set(id, report);
        return [id, await report] as const;
      }),
    );
    // The autoscaler treats the tasks of a missing node cautiously, and it reports a service that has no samples at all.
    return new Map(outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : [])));
  };
}
