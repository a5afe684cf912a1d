import { bootstrap } from '../../../src/manager/index.ts';
import type { ClusterId, NetworkId } from '../../../src/model/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import type { Plan } from '../plan/plan.ts';
import type { Host } from './host.ts';

/** What `swarm init` writes on this machine. */
export function founding(host: Host, { cluster }: Plan): Transaction {
  return bootstrap({
    ingressId: 'ingressnetworkofthecluste' as NetworkId,
    request: {
      Spec: {
        Orchestration: { TaskHistoryRetentionLimit: cluster.historyLimit },
        Raft: {
          SnapshotInterval: cluster.snapshotEntries,
          // Few, so that managers that were away get snapshots.
          ...(cluster.managers === 1 ? {} : { LogEntriesForSlowFollowers: 20 }),
        },
        Dispatcher: { HeartbeatPeriod: cluster.heartbeatMs * 1_000_000 },
      },
    },
    // An id that no other object has.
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
