import { VOLUME_TRANSFER_PATH } from '../../../contract/index.ts';
import { apiError } from '../../errors.ts';
import { failWith, type Route, unboundedRoute } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { backupHandlers } from './backups.ts';
import { exportHandlers } from './exports.ts';
import { importHandlers } from './imports.ts';
import { volumeListHandlers } from './list.ts';
import { moveHandlers } from './moves.ts';
import { recordHandlers } from './records.ts';
import { repositoryHandlers } from './repository.ts';
import { restoreHandlers } from './restores.ts';

export function volumeHandlers(ports: ApiPorts) {
  return {
    ...volumeListHandlers(ports),
    ...recordHandlers(ports),
    ...repositoryHandlers(ports),
    ...backupHandlers(ports),
    ...restoreHandlers(ports),
    ...importHandlers(ports),
    ...exportHandlers(ports),
    ...moveHandlers(ports),
  };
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
