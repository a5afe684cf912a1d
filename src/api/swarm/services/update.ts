import {
  acceptServiceSpec,
  isJob,
  type PullCredentials,
  type Service,
  type ServiceSpec,
  serviceModeKind,
  type Timestamp,
  timestamp,
  withNextJobIteration,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { parseVersionParam } from '../../http/query.ts';
import type { ApiResponse } from '../../http/response.ts';
import { json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { findObject } from '../lookup.ts';
import { commit, requireManager } from '../manager-access.ts';
import { readServiceSpec, registryCredentials, resolveSpec, serviceWarnings, specPreconditions } from './spec.ts';

const PLACEHOLDER_NAME = 'unnamed';

interface UpdateRequest {
  /** The name that the client sent, which may be empty. `spec` always has a name. */
  readonly name: string;
  readonly spec: ServiceSpec;
  readonly version: number;
  readonly rollback: string;
  readonly registryAuthFrom: string;
  readonly credentials: PullCredentials | undefined;
}

/** Replaces a service's spec, or rolls back to the previous one. The body is validated even for a rollback. */
export async function updateService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const requested = await readServiceSpec(exchange);
  const version = parseVersionParam(exchange.query, 'service');
  requireManager(ports.swarm);
  // As in Swarm, a spec without a name is validated in full first, and is rejected later as a rename.
  const spec = acceptServiceSpec({ ...requested, Name: requested.Name || PLACEHOLDER_NAME }, exchange.apiMinor);
  let warnings: readonly string[] = [];
  await commit(ports.swarm, exchange.signal, 'the service', (view, now) => {
    const service = findObject(view, 'service', exchange.param('id'));
    const rollback = exchange.query.get('rollback') ?? '';
    const registryAuthFrom = exchange.query.get('registryAuthFrom') ?? '';
    warnings = newWarnings(service.Spec, spec);
    return decideUpdate(view, service, timestamp(now), {
      spec,
      name: requested.Name ?? '',
      version,
      rollback,
      registryAuthFrom,
      credentials: registryCredentials(exchange),
    });
  });
  return json({ Warnings: warnings.length === 0 ? null : warnings });
}

/** Returns only the warnings that the previous spec did not already have. */
function newWarnings(before: ServiceSpec, after: ServiceSpec): readonly string[] {
  const existing = new Set(serviceWarnings(before));
  return serviceWarnings(after).filter((warning) => !existing.has(warning));
}

function decideUpdate(view: View, service: Service, now: Timestamp, request: UpdateRequest): Transaction {
  const credentials = nextCredentials(service, request);
  if (!['', 'none', 'previous'].includes(request.rollback)) {
    throw apiError('rollback-option', { value: request.rollback });
  }
  if (request.version !== service.Version.Index) throw apiError('update-out-of-sequence');
  const changed =
    request.rollback === 'previous'
      ? applyRollback(view, service, now)
      : applyUpdate(view, service, request, credentials);
  const object = withNextJobIteration(changed, service, now);
  return {
    preconditions: [
      { kind: 'version', table: 'service', id: service.ID, index: request.version },
      { kind: 'revision', table: 'service', id: service.ID, revision: service.Internal.Revision },
      ...specPreconditions(object.Spec, service.ID),
    ],
    changes: [{ kind: 'put', table: 'service', object, newVersion: true }],
  };
}

/** Returns the client's registry credentials if it sent any, and otherwise those that `registryAuthFrom` selects. */
function nextCredentials(service: Service, request: UpdateRequest): PullCredentials | undefined {
  if (request.credentials !== undefined) return request.credentials;
  switch (request.registryAuthFrom) {
    case '':
    case 'spec':
      return service.Internal.Credentials;
    case 'previous-spec':
      return service.Internal.PreviousCredentials;
    default:
      throw apiError('registry-auth-from');
  }
}

function applyUpdate(
  view: View,
  service: Service,
  { name, spec }: UpdateRequest,
  credentials: PullCredentials | undefined,
): Service {
  if (name !== service.Spec.Name) throw apiError('service-rename');
  if (serviceModeKind(spec) !== serviceModeKind(service.Spec)) throw apiError('service-mode-change');
  return withSpec(service, resolveSpec(view, spec, service.ID), credentials);
}

/**
 * Swaps the current and previous specs, so that a second rollback undoes the first.
 *
 * A job gets no update status. It starts a new iteration immediately and has no rolling update that would advance the
 * status.
 */
function applyRollback(view: View, service: Service, now: Timestamp): Service {
  if (service.PreviousSpec === undefined) throw apiError('service-no-previous-spec', { id: service.ID });
  const previous = resolveSpec(view, service.PreviousSpec, service.ID);
  const reverted = withSpec(service, previous, service.Internal.PreviousCredentials);
  if (isJob(reverted.Spec)) return reverted;
  return {
    ...reverted,
    UpdateStatus: { State: 'rollback_started', StartedAt: now, Message: 'manually requested rollback' },
  };
}

/** Sets a new spec and clears the previous update's status, including a pause. */
function withSpec(service: Service, spec: ServiceSpec, credentials: PullCredentials | undefined): Service {
  const { UpdateStatus: _status, ...unchanged } = service;
  const { Credentials: before, PreviousCredentials: _before, Rollout: _rollout, ...internal } = service.Internal;
  return {
    ...unchanged,
    Spec: spec,
    PreviousSpec: service.Spec,
    Internal: {
      ...internal,
      PreviousSpecVersion: service.Internal.SpecVersion,
      ...(credentials && { Credentials: credentials }),
      ...(before && { PreviousCredentials: before }),
    },
  };
}
