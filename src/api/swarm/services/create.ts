import { newId, randomName, type Service, type ServiceId, timestamp, withNextRun } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiResponse } from '../../http/response.ts';
import { json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { commit, managerOf } from '../manager-access.ts';
import { acceptSpec, credentialsOf, fitToStore, readServiceSpec, serviceWarnings, stillFits } from './spec.ts';

/** Clients older than this expect no `Warnings` in the answer to a creation. */
const WARNINGS_SINCE_MINOR = 42;

/** `POST /services/create`. */
export async function createService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const sent = await readServiceSpec(exchange);
  const id = newId(ports.random) as ServiceId; // a new id is of the kind that it is made for
  const credentials = credentialsOf(exchange);
  const Name = sent.Name === undefined || sent.Name === '' ? randomName(ports.random) : sent.Name;
  managerOf(ports.swarm);
  const accepted = acceptSpec({ ...sent, Name }, exchange.apiMinor);
  const warnings = serviceWarnings(accepted);
  await commit(ports.swarm, exchange.signal, 'the service', (view, storeNow) => {
    if (view.byName('service', Name).length > 0) throw apiError('service-name-taken', { name: Name });
    const Spec = fitToStore(view, accepted);
    const now = timestamp(storeNow);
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
        ...stillFits(Spec),
      ],
      changes: [{ kind: 'put', table: 'service', object: withNextRun(service, undefined, now), newVersion: true }],
    };
  });
  const Warnings = warnings.length === 0 ? null : warnings;
  return json(exchange.apiMinor >= WARNINGS_SINCE_MINOR ? { ID: id, Warnings } : { ID: id }, 201);
}
