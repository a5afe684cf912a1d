/**
 * Guards backups and moves against reading the wrong data. A volume record is the entry in the cluster's store that
 * tracks which node has the current data of a volume.
 */
import { type Clock, withTimeout } from '../base/index.ts';
import { findVolumeRecord, hostnameOfData } from '../control/index.ts';
import { checkedVolumeOf, describeVolumeProblem, type NodeId, type VolumeRecord } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { refused } from './errors.ts';
import type { VolumeTransport } from './transport/transport.ts';

const CHECK_TIMEOUT_MS = 60_000;

/**
 * Returns the records of some volumes on a node. Throws unless the node has their data, because a backup or a move would otherwise pass
 * an empty or outdated volume off as the original.
 */
export async function requireRecordedData(
  { clock, transport }: { readonly clock: Clock; readonly transport: Pick<VolumeTransport, 'check'> },
  view: View,
  nodeId: NodeId,
  names: readonly string[],
  signal: AbortSignal,
): Promise<VolumeRecord[]> {
  const records = names.flatMap((name) => findVolumeRecord(view, nodeId, name) ?? []);
  const deadline = { timeoutMs: CHECK_TIMEOUT_MS, what: 'checking the volumes', signal };
  const checks = await withTimeout(clock, deadline, (inner) =>
    transport.check(nodeId, records.map(checkedVolumeOf), inner),
  );
  for (const [at, record] of records.entries()) {
    const problem = checks[at]?.problem;
    if (problem !== undefined) throw refused(describeVolumeProblem(record.Name, hostnameOfData(view, record), problem));
  }
  return records;
}
