import { soleMember } from '../../raft/index.ts';
import { ClusterLog, type ClusterLogOptions } from './raft-driver.ts';
import { namesMembers, persistedOf, recordOf } from './records.ts';

/**
 * Opens this member's log: the snapshot is restored, what is known to be committed applied. Rejects with `entry-not-applied` where an entry
 * can't be.
 */
export async function openClusterLog(options: ClusterLogOptions): Promise<ClusterLog> {
  const { recovered, wal, machine, isFounder, isSurvivor = false, id } = options;
  let persisted = persistedOf(recovered);
  const { snapshot } = recovered;
  if (snapshot !== undefined) await machine.restore(snapshot, snapshot.chunks());
  if (isSurvivor || (isFounder && !namesMembers(persisted))) {
    const { entry, hardState } = soleMember(id, persisted);
    await wal.append([recordOf(entry)], hardState);
    persisted = { ...persisted, hardState, entries: [...persisted.entries, entry] };
  }
  // A full disk shows here, and not as a member that never speaks.
  else if (recovered.hardState !== undefined) await wal.append([], recovered.hardState);
  const log = new ClusterLog(options, persisted);
  await log.recovered();
  return log;
}
