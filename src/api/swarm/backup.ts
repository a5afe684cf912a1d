import { backupRequestSchema } from '../../model/index.ts';
import { MAX_SPEC_BYTES, readDocument } from '../http/body.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { managerOf } from './manager-access.ts';

/** Of our own, not Docker's: the swarm's state, sealed before it leaves the daemon, for `ruche backup`. */
export function backupRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('POST /ruche/backup', 'cluster', 'export', async (exchange) => {
      const { Passphrase } = await readDocument(exchange, backupRequestSchema, MAX_SPEC_BYTES);
      managerOf(ports.swarm);
      const chunks = await ports.backup(Passphrase, exchange.signal);
      return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks };
    }),
  ];
}
