import { bootstrap } from '../../../src/manager/index.ts';
import type { ClusterId, NetworkId } from '../../../src/model/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import type { Plan } from '../plan/plan.ts';
import type { Host } from './host.ts';

/** Returns the transaction that `swarm init` writes on this host. */
export function bootstrapTransaction(host: Host, { cluster }: Plan): Transaction {
  return bootstrap({
    ingressId: 'ingressnetworkofthecluste' as NetworkId,
    request: {
      Spec: {
        Orchestration: { TaskHistoryRetentionLimit: cluster.historyLimit },
        Raft: {
          SnapshotInterval: cluster.snapshotEntries,
          // Retain few entries, so that managers that were offline need a snapshot.
          ...(cluster.managers === 1 ? {} : { LogEntriesForSlowFollowers: cluster.slowFollowerEntries ?? 20 }),
        },
        Dispatcher: { HeartbeatPeriod: cluster.heartbeatMs * 1_000_000 },
      },
    },
    // No other object has this ID.
    clusterId: 'cluster' as ClusterId,
    nodeId: host.nodeId,
    authority: {
      rootCertificate: '',
      rootKey: '',
      workerJoinToken: '',
      managerJoinToken: '',
      tlsInfo: { TrustRoot: '', CertIssuerSubject: '', CertIssuerPublicKey: '' },
    },
    managerAddress: `${host.name}.sim:2377`,
    nodeAddress: `${host.name}.sim`,
  });
}
