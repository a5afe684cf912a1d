import { VOLUME_TRANSFER_PATH } from '../../../contract/index.ts';
import { apiError } from '../../errors.ts';
import { failWith, type Route, unboundedRoute } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Operation } from '../openapi.ts';
import { backupOperations } from './backups.ts';
import { exportOperations } from './exports.ts';
import { importOperations } from './imports.ts';
import { volumeListOperation } from './list.ts';
import { moveOperations } from './moves.ts';
import { recordOperations } from './records.ts';
import { repositoryOperations } from './repository.ts';
import { restoreOperations } from './restores.ts';

export function volumeOperations(ports: ApiPorts): readonly Operation[] {
  return [
    volumeListOperation(ports),
    ...recordOperations(ports),
    ...repositoryOperations(ports),
    ...backupOperations(ports),
    ...restoreOperations(ports),
    ...importOperations(ports),
    ...exportOperations(ports),
    ...moveOperations(ports),
  ];
}

/** The route through which managers reach this node's volumes. For every other caller, it does not exist. */
export function volumeTransferRoute(ports: ApiPorts): Route {
  const notFound = () => apiError('page-not-found');
  return {
    ...unboundedRoute(`POST ${VOLUME_TRANSFER_PATH}`, 'node', 'export', failWith(notFound)),
    async upgrade({ caller }) {
      if (caller.kind !== 'node') throw notFound();
      const volumes = requireVolumes(ports);
      return {
        kind: 'upgrade',
        status: 101,
        statusText: 'UPGRADED',
        headers: { Connection: 'Upgrade', Upgrade: 'tcp' },
        // A manager sends its request only after this response.
        takeOver: (connection) => volumes.serveTransfer(connection),
      };
    },
  };
}
