import { serviceAddressWarnings } from '../../../control/index.ts';
import {
  acceptContainerLabels,
  acceptServiceSpec,
  clockOffsetMs,
  markVolumeClaims,
  newId,
  randomName,
  type Service,
  type ServiceId,
  timestamp,
  withNextJobIteration,
} from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiResponse } from '../../http/response.ts';
import { json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { commit, requireManager } from '../manager-access.ts';
import { driverWarnings } from './driver-warnings.ts';
import { readServiceSpec, registryCredentials, resolveSpec, serviceWarnings, specPreconditions } from './spec.ts';

/** First API minor version whose create response includes `Warnings` even if there are none. */
const WARNINGS_SINCE_MINOR = 42;

export async function createService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const requested = await readServiceSpec(exchange);
  const id = newId(ports.random) as ServiceId; // The cast only brands the new ID.
  const credentials = registryCredentials(exchange);
  const Name = requested.Name || randomName(ports.random);
  requireManager(ports.swarm);
  const accepted = acceptContainerLabels(acceptServiceSpec({ ...requested, Name }, exchange.apiMinor));
  const permissions = exchange.identity?.permissions;
  let warnings: readonly string[] = [];
  await commit(ports.swarm, exchange.signal, 'the service', (view, storeNow) => {
    if (view.byName('service', Name).length > 0) throw apiError('service-name-taken', { name: Name });
    const Spec = resolveSpec(view, markVolumeClaims(accepted, permissions), permissions);
    warnings = [...serviceWarnings(accepted), ...driverWarnings(view, accepted), ...serviceAddressWarnings(view, Spec)];
    const now = timestamp(storeNow + clockOffsetMs(view));
    const service: Service = {
      ID: id,
      Version: { Index: 0 },
      CreatedAt: now,
      UpdatedAt: now,
      Spec,
      Internal: { Revision: 0, SpecVersion: 0, ...(credentials && { Credentials: credentials }) },
    };
    return {
      preconditions: [
        { kind: 'absent', table: 'service', id },
        { kind: 'nameFree', table: 'service', name: Name },
        ...specPreconditions(Spec),
      ],
      changes: [
        { kind: 'put', table: 'service', object: withNextJobIteration(service, undefined, now), newVersion: true },
      ],
    };
  });
  exchange.subject = { id, name: Name };
  if (warnings.length > 0) return json({ ID: id, Warnings: warnings }, 201);
  return json(exchange.apiMinor >= WARNINGS_SINCE_MINOR ? { ID: id, Warnings: null } : { ID: id }, 201);
}
