import { sanitizeText } from '../../../../base/index.ts';
import { checkEngineNames, needsResolution, serviceRollback, serviceUpdate } from '../../../../control/index.ts';
import { acceptServiceSpec, type PullCredentials, type Service } from '../../../../model/index.ts';
import { commitWrite } from '../../../access/commit-write.ts';
import { checkKeptUpload } from '../../../access/image-rules.ts';
import { readServiceSpec, registryCredentials } from '../../../access/requests.ts';
import { apiError } from '../../../errors.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { parseVersionParam } from '../../../http/query.ts';
import { type ApiResponse, json } from '../../../http/response.ts';
import { findSubject } from '../../../lookup/objects.ts';
import { requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import { findLatestPin } from './images.ts';
import { networkLookup } from './spec.ts';

const PLACEHOLDER_NAME = 'unnamed';

/** Replaces a service's spec, or rolls back to the previous one. */
export async function updateService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const spec = await readServiceSpec(exchange);
  const version = parseVersionParam(exchange.query, 'service');
  const rollback = exchange.query.get('rollback') ?? '';
  requireManager(ports.swarm);
  // As in Swarm, the body is validated before anything else, even for a rollback. A missing name is rejected later as a
  // rename.
  acceptServiceSpec({ ...spec, Name: spec.Name || PLACEHOLDER_NAME }, exchange.apiMinor);
  const permissions = exchange.identity?.permissions;
  const findNetwork = networkLookup(exchange);
  const latestPin = rollback === 'previous' ? undefined : await findLatestPin(ports, spec, exchange);
  const { warnings } = await commitWrite(ports, exchange, 'the service', (view, context) => {
    const service = findSubject(view, 'service', exchange);
    const credentials = nextCredentials(service, exchange);
    if (!['', 'none', 'previous'].includes(rollback)) throw apiError('rollback-option', { value: rollback });
    if (version !== service.Version.Index) throw apiError('update-out-of-sequence');
    if (rollback === 'previous') {
      const write = serviceRollback(view, service, context.now, findNetwork);
      const { PreviousSpec: restoredSpec } = service;
      exchange.subject = { id: service.ID, name: service.Spec.Name, ...(restoredSpec && { restoredSpec }) };
      return write;
    }
    const write = serviceUpdate(view, service, { spec, credentials, permissions, findNetwork, latestPin }, context);
    checkEngineNames(view, write);
    // The stored form of the spec has resolved its references and marked its volumes.
    for (const change of write.transaction.changes)
      if (change.kind === 'put' && change.table === 'service')
        checkKeptUpload(view, service, change.object.Spec, { resolvesTag: needsResolution(service, spec) });
    return write;
  });
  return json({ Warnings: warnings.length === 0 ? null : warnings.map(({ message }) => sanitizeText(message)) });
}

/** Returns the client's registry credentials if it sent any, and otherwise those that `registryAuthFrom` selects. */
function nextCredentials(service: Service, exchange: Exchange): PullCredentials | undefined {
  const sent = registryCredentials(exchange);
  if (sent !== undefined) return sent;
  switch (exchange.query.get('registryAuthFrom') ?? '') {
    case '':
    case 'spec':
      return service.Internal.Credentials;
    case 'previous-spec':
      return service.Internal.PreviousCredentials;
    default:
      throw apiError('registry-auth-from');
  }
}
