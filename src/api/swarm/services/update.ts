import {
  isJob,
  type PullCredentials,
  type Service,
  type ServiceSpec,
  serviceModeKind,
  type Timestamp,
  timestamp,
  withNextRun,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { versionOf } from '../../http/query.ts';
import type { ApiResponse } from '../../http/response.ts';
import { json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { findObject } from '../lookup.ts';
import { commit, managerOf } from '../manager-access.ts';
import { acceptSpec, credentialsOf, fitToStore, readServiceSpec, serviceWarnings, stillFits } from './spec.ts';

const PLACEHOLDER_NAME = 'unnamed';

interface UpdateRequest {
  /** As sent; `spec` always has one. */
  readonly name: string;
  readonly spec: ServiceSpec;
  readonly version: number;
  readonly rollback: string;
  readonly registryAuthFrom: string;
  readonly credentials: PullCredentials | undefined;
}

/** `POST /services/{id}/update`: a whole new spec, or the previous one back. The body is checked even for a rollback. */
export async function updateService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const sent = await readServiceSpec(exchange);
  const version = versionOf(exchange.query, 'service');
  managerOf(ports.swarm);
  // Checked in whole also where its name is missing, which is refused as a change of name later, as in Swarm.
  const spec = acceptSpec({ ...sent, Name: sent.Name || PLACEHOLDER_NAME }, exchange.apiMinor);
  let warnings: readonly string[] = [];
  await commit(ports.swarm, exchange.signal, 'the service', (view, now) => {
    const service = findObject(view, 'service', exchange.param('id'));
    const rollback = exchange.query.get('rollback') ?? '';
    const registryAuthFrom = exchange.query.get('registryAuthFrom') ?? '';
    warnings = newWarnings(service.Spec, spec);
    return decideUpdate(view, service, timestamp(now), {
      spec,
      name: sent.Name ?? '',
      version,
      rollback,
      registryAuthFrom,
      credentials: credentialsOf(exchange),
    });
  });
  return json({ Warnings: warnings.length === 0 ? null : warnings });
}

/** What the change brings along that has no effect yet; what was told before is not told again. */
function newWarnings(before: ServiceSpec, after: ServiceSpec): readonly string[] {
  const told = new Set(serviceWarnings(before));
  return serviceWarnings(after).filter((warning) => !told.has(warning));
}

function decideUpdate(view: View, service: Service, now: Timestamp, request: UpdateRequest): Transaction {
  const credentials = nextCredentials(service, request);
  if (!['', 'none', 'previous'].includes(request.rollback)) {
    throw apiError('rollback-option', { value: request.rollback });
  }
  if (request.version !== service.Version.Index) throw apiError('update-out-of-sequence');
  const changed =
    request.rollback === 'previous' ? rolledBack(view, service, now) : replaced(view, service, request, credentials);
  const object = withNextRun(changed, service, now);
  return {
    preconditions: [
      { kind: 'version', table: 'service', id: service.ID, index: request.version },
      { kind: 'revision', table: 'service', id: service.ID, revision: service.Internal.Revision },
      ...stillFits(object.Spec, service.ID),
    ],
    changes: [{ kind: 'put', table: 'service', object, newVersion: true }],
  };
}

/** The credentials that the new spec pulls with: the client's, else those of the spec that it names. */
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

function replaced(
  view: View,
  service: Service,
  { name, spec }: UpdateRequest,
  credentials: PullCredentials | undefined,
): Service {
  if (name !== service.Spec.Name) throw apiError('service-rename');
  if (serviceModeKind(spec) !== serviceModeKind(service.Spec)) throw apiError('service-mode-change');
  return withSpec(service, fitToStore(view, spec, service.ID), credentials);
}

/**
 * The previous spec and the present one change places, so that a second rollback undoes the first. A job begins a run of it at once:
 * nothing is rolled out there, so that no state of a roll-out would ever be followed by another.
 */
function rolledBack(view: View, service: Service, now: Timestamp): Service {
  if (service.PreviousSpec === undefined) throw apiError('service-no-previous-spec', { id: service.ID });
  const previous = fitToStore(view, service.PreviousSpec, service.ID);
  const back = withSpec(service, previous, service.Internal.PreviousCredentials);
  if (isJob(back.Spec)) return back;
  return {
    ...back,
    UpdateStatus: {
      State: 'rollback_started',
      StartedAt: now,
      Message: 'manually requested rollback',
    },
  };
}

/** A new spec clears the state of the roll-out before it, pauses included. */
function withSpec(service: Service, spec: ServiceSpec, credentials: PullCredentials | undefined): Service {
  const { UpdateStatus: _status, ...kept } = service;
  const { Credentials: before, PreviousCredentials: _before, Rollout: _rollout, ...internal } = service.Internal;
  return {
    ...kept,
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
