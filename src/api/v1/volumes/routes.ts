import { volumeTransfer } from '../../../contract/index.ts';
import { nodeConnectionRoute } from '../../http/node-route.ts';
import type { Route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { backupHandlers } from './backups.ts';
import { snapshotChoiceHandlers } from './choice/routes.ts';
import { exportHandlers } from './exports.ts';
import { importHandlers } from './imports.ts';
import { volumeListHandlers } from './list.ts';
import { localSnapshotHandlers } from './local-snapshots.ts';
import { moveHandlers } from './moves.ts';
import { operationHandlers } from './operations.ts';
import { protectionHandlers } from './protection.ts';
import { recordHandlers } from './records.ts';
import { recoveryHandlers } from './recovery.ts';
import { repositoryHandlers } from './repository.ts';
import { restoreHandlers } from './restores.ts';

export function volumeHandlers(ports: ApiPorts) {
  return {
    ...volumeListHandlers(ports),
    ...recordHandlers(ports),
    ...protectionHandlers(ports),
    ...repositoryHandlers(ports),
    ...backupHandlers(ports),
    ...localSnapshotHandlers(ports),
    ...snapshotChoiceHandlers(ports),
    ...restoreHandlers(ports),
    ...recoveryHandlers(ports),
    ...importHandlers(ports),
    ...exportHandlers(ports),
    ...moveHandlers(ports),
    ...operationHandlers(ports),
  };
}

/** The route through which managers reach this node's volumes. */
export function volumeTransferRoute(ports: ApiPorts): Route {
  return nodeConnectionRoute(volumeTransfer, () => {
    const volumes = requireVolumes(ports);
    return (connection) => volumes.serveTransfer(connection);
  });
}
