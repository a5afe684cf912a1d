import { keepDeclaredSites, rollBackSpec, serviceAddressWarnings, updateSpec } from '../../../control/index.ts';
import {
  acceptContainerLabels,
  acceptServiceSpec,
  classifyContainerLabels,
  clockOffsetMs,
  isEquivalentSpec,
  markVolumeClaims,
  type Permissions,
  type PullCredentials,
  type Service,
  type ServiceSpec,
  serviceModeKind,
  type Timestamp,
  taskSpecOf,
  timestamp,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { parseVersionParam } from '../../http/query.ts';
import type { ApiResponse } from '../../http/response.ts';
import { json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { findSubject } from '../lookup.ts';
import { commit, requireManager } from '../manager-access.ts';
import { driverWarnings } from './driver-warnings.ts';
import {
  readServiceSpec,
  registryCredentials,
  resolveSpec,
  serviceWarnings,
  sharedVolumeWarnings,
  specPreconditions,
} from './spec.ts';

const PLACEHOLDER_NAME = 'unnamed';

interface UpdateRequest {
  /** The name that the client sent, which may be empty. `spec` always has a name. */
  readonly name: string;
  readonly spec: ServiceSpec;
  readonly version: number;
  readonly rollback: string;
  readonly registryAuthFrom: string;
  readonly credentials: PullCredentials | undefined;
  readonly permissions: Permissions | undefined;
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
    const service = findSubject(view, 'service', exchange);
    const rollback = exchange.query.get('rollback') ?? '';
    const registryAuthFrom = exchange.query.get('registryAuthFrom') ?? '';
    const decision = decideUpdate(view, service, timestamp(now + clockOffsetMs(view)), {
      spec,
      name: requested.Name ?? '',
      version,
      rollback,
      registryAuthFrom,
      credentials: registryCredentials(exchange),
      permissions: exchange.identity?.permissions,
    });
    if (rollback === 'previous')
      exchange.subject = { id: service.ID, name: service.Spec.Name, restoredSpec: previousSpec(service) };
    warnings = decision.warnings;
    return decision.transaction;
  });
  return json({ Warnings: warnings.length === 0 ? null : warnings });
}

/**
 * Returns the warnings that the previous spec did not already have. The warning about shared volumes is repeated for
 * each change that replaces tasks, because that is when the data is at risk.
 */
export function updateWarnings(
  before: ServiceSpec,
  after: ServiceSpec,
  kind: 'update' | 'rollback',
): readonly string[] {
  const existing = new Set(serviceWarnings(before));
  const added = serviceWarnings(after).filter((warning) => !existing.has(warning));
  const tasksOf = (spec: ServiceSpec) => ({ TaskTemplate: taskSpecOf(spec), EndpointSpec: spec.EndpointSpec ?? {} });
  if (isEquivalentSpec(tasksOf(before), tasksOf(after))) return added;
  return [...new Set([...added, ...sharedVolumeWarnings(after, kind)])];
}

function decideUpdate(view: View, service: Service, now: Timestamp, request: UpdateRequest) {
  const credentials = nextCredentials(service, request);
  if (!['', 'none', 'previous'].includes(request.rollback)) {
    throw apiError('rollback-option', { value: request.rollback });
  }
  if (request.version !== service.Version.Index) throw apiError('update-out-of-sequence');
  const isRollback = request.rollback === 'previous';
  const requested = isRollback ? previousSpec(service) : checkedSpec(service, request);
  const resolved = resolveSpec(view, requested, request.permissions, service.ID);
  const spec = isRollback ? resolved : keepDeclaredSites(view, service, resolved);
  const transaction: Transaction = {
    preconditions: [
      { kind: 'version', table: 'service', id: service.ID, index: request.version },
      { kind: 'revision', table: 'service', id: service.ID, revision: service.Internal.Revision },
      ...specPreconditions(spec, service.ID),
    ],
    changes: [
      isRollback ? rollBackSpec(view, service, spec, now) : updateSpec(view, service, { spec, credentials }, now),
    ],
  };
  const warnings = [
    ...updateWarnings(service.Spec, spec, isRollback ? 'rollback' : 'update'),
    ...ignoredLabelWarnings(spec),
    ...driverWarnings(view, spec, service.Spec),
    ...serviceAddressWarnings(view, spec, service.Spec),
  ];
  if (spec !== resolved)
    warnings.push(
      'the label ruche.volume.nodes was kept, because a replica has not run on the node with its data yet: set it to an empty value to allow any node',
    );
  return { transaction, warnings };
}

/** These warnings are repeated on every update, because the client may have sent the label in order to use it. */
function ignoredLabelWarnings(spec: ServiceSpec): readonly string[] {
  return classifyContainerLabels(spec, spec).ignored.map(
    (label) =>
      `the container label ${label} has no effect, because it was stored when Ruche ignored it: remove it with --container-label-rm, and add it again if you need it`,
  );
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

function checkedSpec(service: Service, { name, spec, permissions }: UpdateRequest): ServiceSpec {
  if (name !== service.Spec.Name) throw apiError('service-rename');
  if (serviceModeKind(spec) !== serviceModeKind(service.Spec)) throw apiError('service-mode-change');
  return acceptContainerLabels(markVolumeClaims(spec, permissions, service.Spec), service.Spec);
}

function previousSpec(service: Service): ServiceSpec {
  if (service.PreviousSpec === undefined) throw apiError('service-no-previous-spec', { id: service.ID });
  return service.PreviousSpec;
}
