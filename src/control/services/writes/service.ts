import { baseError, type Instant } from '../../../base/index.ts';
import {
  checkReferencesExist,
  configReferences,
  desiredReplicas,
  findUnsupportedField,
  hasHttpRoutes,
  isEquivalentSpec,
  nameOf,
  newId,
  type PullCredentials,
  type Service,
  type ServiceId,
  type ServiceImage,
  type ServiceSpec,
  secretReferences,
  serviceModeKind,
  taskNetworks,
  withAutoscaledReplicas,
  withNextJobIteration,
} from '../../../model/index.ts';
import type { Change, Precondition, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { cooldownWrites, serviceAddressWarnings } from '../../network/allocator/index.ts';
import {
  certificateWarnings,
  checkAcmeWildcards,
  checkPassthroughOfHosts,
  disabledIngressWarnings,
  displacementWarnings,
  findHostConflict,
  findProxyPortConflict,
  hostPreconditions,
  proxyPortPreconditions,
  type RouteOwners,
  routeSecretPreconditions,
  routeWarnings,
  startTransfer,
} from '../../network/ingress/index.ts';
import { affinityWarnings } from '../../placement/groups/index.ts';
import {
  initialMeta,
  timeOfDay,
  type WarningMessages,
  type Write,
  type WriteContext,
  warningsAbout,
} from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import type { Admitted } from '../admission/index.ts';
import { rollBackSpec, updateSpec } from '../update/index.ts';
import { canHaveSnapshots, driverWarnings } from './driver-warnings.ts';
import { findNetworkExact } from './network.ts';
import { checkPreviewIsolation, previewPortWarnings } from './preview-isolation.ts';
import { chooseImage, imageWarnings, type KnownImage } from './service-image.ts';
import { checkPorts, type NetworkLookup, networkPreconditions, withNetworkIds } from './service-networks.ts';
import { ignoredLabelWarnings, serviceWarnings, updateWarnings } from './service-warnings.ts';
import { userNamespaceWarnings } from './user-namespace.ts';

/** What a write stores beside the spec. */
export interface WriteOptions extends KnownImage {
  /** The registry credentials to store. To keep those of a service, pass its `Internal.Credentials`. */
  readonly credentials: PullCredentials | undefined;
  /** Updates all replicas although the spec has a canary label. A rollback must not wait for a promotion. */
  readonly skipsCanary?: boolean;
  /** The replica count, if the spec is autoscaled. By default, the service keeps its count. */
  readonly replicas?: number | undefined;
  /** Resolves the spec's networks. By default, only a full ID or an exact name matches. */
  readonly findNetwork?: NetworkLookup | undefined;
  /** Set by a deployment, which may move routes between the services of its stack. */
  readonly routeOwners?: RouteOwners | undefined;
}

/**
 * Decides the creation of a service.
 *
 * @throws {RucheError} If its name or a port is taken, or an object that it references is missing.
 */
export function admittedCreation(view: View, admitted: Admitted, request: WriteOptions, context: WriteContext): Write {
  const id = newId(context.random) as ServiceId; // The cast only brands the new ID.
  const { Name: name = '' } = admitted.spec;
  if (view.byName('service', name).length > 0) throw controlError('service-name-taken', { name });
  const resolved = resolveSpec(view, admitted.spec, undefined, request);
  const spec = withAutoscaledReplicas(resolved, desiredReplicas(resolved));
  const { credentials } = request;
  const image = chooseImage(undefined, spec, request, context.random);
  const service: Service = {
    ID: id,
    ...initialMeta(view, context.now),
    Spec: spec,
    Internal: {
      Revision: 0,
      SpecVersion: 0,
      ...(credentials && { Credentials: credentials }),
      ...(image && { Image: image }),
    },
  };
  const object = withNextJobIteration(startTransfer(view, service), undefined, service.CreatedAt);
  const transaction: Transaction = {
    preconditions: [
      { kind: 'absent', table: 'service', id },
      { kind: 'nameFree', table: 'service', name },
      ...specPreconditions(view, spec),
    ],
    changes: [{ kind: 'put', table: 'service', object, newVersion: true }],
  };
  const warnings = warningsAbout(name, {
    spec: serviceWarnings(admitted.spec, canHaveSnapshots(view, spec)),
    ...clusterWarnings(view, id, spec),
  });
  return { id, name, transaction, warnings: [...warnings, ...admitted.warnings] };
}

/**
 * Decides the replacement of a service's spec. The transaction fails if the service changes before it is applied.
 *
 * @throws {RucheError} As `admittedCreation` and `checkUpdatable` do.
 */
export function admittedUpdate(
  view: View,
  service: Service,
  admitted: Admitted,
  request: WriteOptions,
  context: WriteContext,
): Write {
  checkUpdatable(service, admitted.spec);
  const spec = resolveSpec(view, admitted.spec, service.ID, request);
  const image = chooseImage(service, spec, request, context.random);
  const { credentials, skipsCanary, replicas } = request;
  const update = { spec, credentials, image, skipsCanary, replicas };
  const change = updateSpec(view, service, update, timeOfDay(view, context.now));
  const name = service.Spec.Name ?? '';
  const ofChange = warningsAbout(name, {
    ...changeWarnings(view, service, spec, 'update'),
    image: imageWarnings(nameOf('service', service), spec, image, request),
  });
  const warnings = [...ofChange, ...admitted.warnings];
  const transaction = specTransaction(view, service, spec, change, request.routeOwners);
  const { PreviousSpec: stable, Internal } = change.object;
  if (Internal.Canary === undefined || stable === undefined) return { id: service.ID, name, transaction, warnings };
  const preconditions = [...transaction.preconditions, ...checkStableSpec(view, stable, spec)];
  return { id: service.ID, name, transaction: { ...transaction, preconditions }, warnings };
}

/** @throws {RucheError} If the service is a one-off task, or the spec has another name or mode. */
export function checkUpdatable(service: Service, spec: ServiceSpec): void {
  if (service.Internal.Run !== undefined) throw controlError('run-immutable', { name: service.Spec.Name ?? '' });
  if (spec.Name !== service.Spec.Name) throw controlError('service-rename');
  if (serviceModeKind(spec) !== serviceModeKind(service.Spec)) throw controlError('service-mode-change');
}

/** Decides an update that changes only the image. The spec is not checked against the store again, so nothing can block it. */
export function admittedImageUpdate(
  view: View,
  service: Service,
  { spec }: Admitted,
  image: ServiceImage | undefined,
  now: Instant,
): Transaction {
  const update = { spec, image, credentials: service.Internal.Credentials };
  return {
    preconditions: [unchanged('service', service)],
    changes: [updateSpec(view, service, update, timeOfDay(view, now))],
  };
}

/** Throws unless tasks of `stable` can still be created beside a canary. Returns the preconditions that keep it so. */
function checkStableSpec(view: View, stable: ServiceSpec, canary: ServiceSpec): readonly Precondition[] {
  // The service has one set of virtual IPs and ports, which follows its current spec.
  const endpointOf = (spec: ServiceSpec) => ({
    TaskTemplate: { Networks: taskNetworks(spec) },
    EndpointSpec: spec.EndpointSpec ?? {},
  });
  if (
    !isEquivalentSpec(endpointOf(stable), endpointOf(canary)) ||
    hasHttpRoutes(stable.Labels) !== hasHttpRoutes(canary.Labels)
  )
    throw controlError('canary-impossible', {
      reason: 'it changes the networks or the published ports, or whether the service has routes',
    });
  return referencesOf(stable).flatMap(([table, references]) =>
    references.map(({ id, name }): Precondition => {
      if (view.get(table, id) !== undefined) return { kind: 'exists', table, id };
      throw controlError('canary-impossible', { reason: `the ${table} ${name} of the stable version was removed` });
    }),
  );
}

/**
 * Decides the return of a service to its previous image and credentials, with the admitted form of its previous spec.
 *
 * @throws {RucheError} If one of its ports is taken, or an object that it references is gone.
 */
export function admittedRollback(
  view: View,
  service: Service,
  admitted: Admitted,
  now: Instant,
  findNetwork: NetworkLookup | undefined,
): Write {
  const spec = resolveSpec(view, admitted.spec, service.ID, { findNetwork });
  const change = rollBackSpec(view, service, spec, timeOfDay(view, now));
  const name = service.Spec.Name ?? '';
  const warnings = [...warningsAbout(name, changeWarnings(view, service, spec, 'rollback')), ...admitted.warnings];
  return { id: service.ID, name, transaction: specTransaction(view, service, spec, change), warnings };
}

/** Returns the transaction that removes a service. The control loops then stop its tasks. */
export function serviceRemoval(view: View, service: Service, now: Instant): Transaction {
  const { ID: id, Endpoint } = service;
  const ips = (Endpoint?.VirtualIPs ?? []).map(({ NetworkID, Addr }) => ({ Network: NetworkID, Addresses: [Addr] }));
  const cooldown = cooldownWrites(view, ips, now);
  return {
    // The VIPs read here enter their reuse cooldown, so the service must not change before the commit.
    preconditions: [
      Endpoint === undefined ? { kind: 'exists', table: 'service', id } : unchanged('service', service),
      ...cooldown.preconditions,
    ],
    changes: [{ kind: 'remove', table: 'service', id }, ...cooldown.changes],
  };
}

type ServicePut = Extract<Change, { kind: 'put'; table: 'service' }>;

function specTransaction(
  view: View,
  service: Service,
  spec: ServiceSpec,
  change: ServicePut,
  owners?: RouteOwners,
): Transaction {
  return {
    preconditions: [
      // The version comes first, so that the caller can tell another spec from a mere change of the status.
      { kind: 'version', table: 'service', id: service.ID, index: service.Version.Index },
      unchanged('service', service),
      ...specPreconditions(view, spec, service),
    ],
    changes: [{ ...change, object: startTransfer(view, change.object, owners) }],
  };
}

function changeWarnings(
  view: View,
  service: Service,
  after: ServiceSpec,
  kind: 'update' | 'rollback',
): WarningMessages {
  const before = service.Spec;
  return {
    spec: updateWarnings(before, after, kind, canHaveSnapshots(view, after)),
    'label-ignored': ignoredLabelWarnings(after),
    ...clusterWarnings(view, service.ID, after, before),
  };
}

/** Returns the warnings that depend on the rest of the cluster. */
function clusterWarnings(view: View, id: ServiceId, spec: ServiceSpec, before?: ServiceSpec): WarningMessages {
  return {
    driver: driverWarnings(view, spec, before),
    'user-namespace': userNamespaceWarnings(view, spec, before),
    'addresses-scarce': serviceAddressWarnings(view, spec, before),
    'ingress-disabled': disabledIngressWarnings(view, spec),
    'preview-access': previewPortWarnings(view, spec, before),
    route: [...routeWarnings(view, spec), ...displacementWarnings(view, spec)],
    'affinity-unmatched': affinityWarnings(view, spec),
    certificate: certificateWarnings(view, spec, id),
  };
}

/**
 * Validates a spec against the store and returns it with network names resolved to IDs.
 *
 * Throws if a network, secret or config is missing, or if a port or a host name is in use. Unsupported fields are checked last, so
 * that an invalid spec is reported as invalid.
 */
function resolveSpec(
  view: View,
  requested: ServiceSpec,
  serviceId: ServiceId | undefined,
  { findNetwork = findNetworkExact, routeOwners }: Pick<WriteOptions, 'findNetwork' | 'routeOwners'>,
): ServiceSpec {
  const spec = withNetworkIds(view, requested, findNetwork);
  checkPreviewIsolation(view, spec, view.get('service', serviceId ?? '')?.Spec);
  for (const [table, references] of referencesOf(spec))
    checkReferencesExist(table, references, ({ id, name }) => view.get(table, id)?.Spec.Name === name);
  checkPorts(view, spec, serviceId);
  const isDeployment = routeOwners !== undefined;
  const ingressConflict =
    findProxyPortConflict(view, spec, isDeployment) ?? findHostConflict(view, spec, serviceId, isDeployment);
  if (ingressConflict !== undefined) throw ingressConflict;
  if (!isDeployment) checkPassthroughOfHosts(view, spec, serviceId);
  checkAcmeWildcards(view, spec);
  const field = findUnsupportedField(spec);
  if (field !== undefined) throw baseError('not-implemented', { what: field });
  return spec;
}

/** Returns preconditions that keep the checks of `resolveSpec` valid until the commit. Throws if the secret of a route is missing. */
function specPreconditions(view: View, spec: ServiceSpec, service?: Service): readonly Precondition[] {
  const exist = referencesOf(spec).flatMap(([table, references]) =>
    references.map(({ id }): Precondition => ({ kind: 'exists', table, id })),
  );
  return [
    ...networkPreconditions(view, spec, service?.ID),
    ...proxyPortPreconditions(view, spec, service?.Spec),
    ...hostPreconditions(view, spec, service?.ID),
    ...routeSecretPreconditions(view, spec),
    ...exist,
  ];
}

function referencesOf({ TaskTemplate }: ServiceSpec) {
  const container = TaskTemplate?.ContainerSpec ?? {};
  return [
    ['secret', secretReferences(container)],
    ['config', configReferences(container)],
  ] as const;
}
