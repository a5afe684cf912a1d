/** Reports the results of comparing the standbys' copies with their originals. See docs/design/standby.md. */
import { formatList } from '../base/index.ts';
import { type ClusterStatus, commandOf, type Remedy } from '../contract/index.ts';
import type { VolumeRecord } from '../model/index.ts';
import type { ProtectionSource } from './protection-source.ts';
import { type AssessedStandby, HIDDEN_REASON } from './standbys.ts';

type Warnings = ClusterStatus['Warnings'];

/**
 * How long a difference makes the cluster degraded, from the start of its comparison. It then remains as a note, until
 * the standby's version has left the trash.
 */
const DIFFERENCE_PROBLEM_MS = 3 * 24 * 3_600_000;

/** Returns a warning for each volume whose copy has differed, and a note for each group whose comparisons keep failing. */
export function comparisonWarnings(source: ProtectionSource, standbys: readonly AssessedStandby[]): Warnings {
  return standbys.flatMap((standby) => [
    ...standby.records.flatMap((record) => describeDifference(source, standby, record)),
    ...describeFailure(standby),
  ]);
}

function describeDifference(source: ProtectionSource, { summary }: AssessedStandby, record: VolumeRecord): Warnings {
  const { ID, Name, Stack, Standby } = record;
  const response = Standby?.NodeID === undefined ? undefined : source.responses.get(Standby.NodeID);
  if (response?.kind !== 'inventory') return [];
  const difference = response.inventory.differences?.find(({ recordId }) => recordId === ID);
  if (difference === undefined) return [];

  const { file, snapshotId, comparedAt } = difference;
  const [primary, standby] = [summary.Hostname, summary.Standby.Hostname];
  const finding = `the file ${file} in ${Name} has differed between ${primary} and its standby ${standby}`;
  const remedy: Remedy = { Kind: 'export-snapshot', Volume: Name, SnapshotID: snapshotId };
  const version = `the version of ${standby} is in the trash; to get it, run: ${commandOf(remedy)}`;
  const Message = `${finding}, so check that file and both disks; ${version}`;
  const isProblem = source.now - comparedAt < DIFFERENCE_PROBLEM_MS;
  return [
    { ...(isProblem && { Key: `standby-difference/${ID}` }), Message, Remedies: [remedy], ...(Stack && { Stack }) },
  ];
}

function describeFailure({ group, records, summary }: AssessedStandby): Warnings {
  const error = records[0]?.Standby?.ComparisonError;
  if (error === undefined) return [];
  const { Services, Stack } = summary;
  const reason = records.length === group.records.length ? error : HIDDEN_REASON;
  const Message = `the standby's copy of ${formatList(Services)} cannot be compared with the original: ${reason}`;
  return [{ Message, ...(Stack && { Stack }) }];
}
