import { messageOf } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { ClusterInternal } from '../../model/index.ts';
import type { ManagerLog } from '../../replication/index.ts';
import type { Member } from './member-file.ts';

interface Notes {
  readonly keep: (change: Partial<Member>) => Promise<void>;
  readonly log: Pick<ManagerLog, 'info' | 'warn'>;
}

/**
 * Writes the feature level of a manager's cluster beside its log, now and whenever it rises: the log itself may be nothing that a version which does
 * not know the level can read.
 */
export function followLevel(manager: Pick<Manager, 'view' | 'watch'>, member: Member, { keep, log }: Notes): void {
  let known = member.featureLevel ?? 0;
  const look = (): void => {
    const { FeatureLevel: featureLevel, FeatureVersion: featureVersion } = manager.view().cluster()?.Internal ?? none;
    // One that is behind finds older levels on the way to the one that it knew.
    if (featureLevel <= known) return;
    if (known > 0) log.info({ featureLevel }, 'feature level of the swarm raised');
    known = featureLevel;
    keep({ featureLevel, ...(featureVersion !== undefined && { featureVersion }) }).catch((error: unknown) =>
      log.warn({ error: messageOf(error) }, 'feature level not written down'),
    );
  };
  look();
  // With any commit, for a snapshot that brings the level is none.
  manager.watch(look);
}

/** Before a manager has the cluster's state. */
const none: Pick<ClusterInternal, 'FeatureLevel' | 'FeatureVersion'> = { FeatureLevel: 0 };
