import { sanitizeText } from '../../../../base/index.ts';
import { checkEngineNames, serviceCreation } from '../../../../control/index.ts';
import { commitWrite } from '../../../access/commit-write.ts';
import { readServiceSpec, registryCredentials } from '../../../access/requests.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { type ApiResponse, json } from '../../../http/response.ts';
import type { ApiPorts } from '../../../ports.ts';
import { findLatestPin } from './images.ts';
import { networkLookup } from './spec.ts';

/** First API minor version whose create response includes `Warnings` even if there are none. */
const WARNINGS_SINCE_MINOR = 42;

export async function createService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const spec = await readServiceSpec(exchange);
  const request = {
    spec,
    credentials: registryCredentials(exchange),
    permissions: exchange.identity?.permissions,
    findNetwork: networkLookup(exchange),
    latestPin: await findLatestPin(ports, spec, exchange),
  };
  const { id, name, warnings } = await commitWrite(ports, exchange, 'the service', (view, context) => {
    const write = serviceCreation(view, request, context);
    checkEngineNames(view, write);
    return write;
  });
  exchange.subject = { id, name };
  if (warnings.length > 0) return json({ ID: id, Warnings: warnings.map(({ message }) => sanitizeText(message)) }, 201);
  return json(exchange.apiMinor >= WARNINGS_SINCE_MINOR ? { ID: id, Warnings: null } : { ID: id }, 201);
}
