import { baseError, type Instant } from '../../../base/index.ts';
import {
  acceptContainerLabels,
  acceptServiceSpec,
  advise,
  checkDataLabels,
  checkReferencesExist,
  configReferences,
  desiredReplicas,
  type Explanation,
  equalCanonical,
  findUnsupportedField,
  hasHttpRoutes,
  isEquivalentSpec,
  nameOf,
  newId,
  type Permissions,
  type PullCredentials,
  randomName,
  type Service,
  type ServiceId,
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
import { findDisconnection } from '../../replicas/state/index.ts';
import {
  initialMeta,
  timeOfDay,
  type WarningMessages,
  type Write,
  type WriteContext,
  warningsAbout,
} from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import { keepDeclaredLocations, keepImplicitVolumes } from '../../volumes/records/index.ts';
import { requestedReplicas } from '../autoscale/index.ts';
import { rollBackSpec, specToRestore, updateSpec } from '../update/index.ts';
import { markClaims } from './claims.ts';
import { canHaveSnapshots, driverWarnings } from './driver-warnings.ts';
import {
  keepDatabase,
  keepProtection,
  keptProtectionWarnings,
  refuseDatabaseOverlap,
  refuseReplacedDirectory,
  shareWithAddedReplicas,
} from './manual-update.ts';
import { findNetworkExact } from './network.ts';
import { checkPreviewExists, checkPreviewIsolation, previewPortWarnings } from './preview-isolation.ts';
import { checkRouteGuards } from './route-guards.ts';
import { chooseImage, imageWarnings, type KnownImage } from './service-image.ts';
import { checkPorts, type NetworkLookup, networkPreconditions, withNetworkIds } from './service-networks.ts';
import {
  changedLoginWarnings,
  ignoredLabelWarnings,
  keptVolumeWarnings,
  manualUpdateWarnings,
  serviceWarnings,
  updateWarnings,
} from './service-warnings.ts';
import { refuseChangeDuringUpgrade } from './upgraded-service.ts';
import { userNamespaceWarnings, withUserNamespace } from './user-namespace.ts';

export interface ServiceRequest extends KnownImage {
  /** The complete spec. It need not have been validated, and it may be a changed copy of a stored spec. */
  readonly spec: ServiceSpec;
  /** The registry credentials to store. To keep those of a service, pass its `Internal.Credentials`. */
  readonly credentials: PullCredentials | undefined;
  /**
   * The permissions of the user who wrote the spec, or undefined for full access. They only determine which
   * claims the nodes must verify. The caller must have authorized the spec.
   */
  readonly permissions: Permissions | undefined;
  /** Updates all replicas although the spec has a canary label. A rollback must not wait for a promotion. */
  readonly skipsCanary?: boolean;
  /** Resolves the spec's networks. By default, only a full ID or an exact name matches. */
  readonly findNetwork?: NetworkLookup;
  /**
   * Set if `spec` is in its stored form and must be written as it is. Accepting it again could enable container labels
   * that were ignored when it was authorized.
   */
  readonly isAccepted?: true;
  /** The spec of the service from which a one-off task derives. */
  readonly origin?: ServiceSpec;
  /** Set by a deployment, which may move routes between the services of its stack. */
  readonly routeOwners?: RouteOwners | undefined;
}

const SITES_KEPT_WARNING =
  'the label ruche.volume.nodes was kept, because a replica has not run on the node with its data yet: set it to an empty value to allow any node';
const ROTATION_KEPT_WARNING =
  'the service keeps its rotated secrets and configs: to return to an earlier content, rotate to it';

/**
 * Decides the creation of a service. A spec without a name gets a random one.
 *
 * @throws {RucheError} If the spec is invalid, its name or a port is taken, or an object that it references is missing.
 */
export function serviceCreation(view: View, request: ServiceRequest, context: WriteContext): Write {
  const id = newId(context.random) as ServiceId; // The cast only brands the new ID.
  const isTaken = (candidate: string) => view.byName('service', candidate).length > 0;
  const name = request.spec.Name || randomName(context.random, isTaken);
  const accepted = request.isAccepted
    ? request.spec
    : withUserNamespace(
        acceptContainerLabels(acceptServiceSpec({ ...request.spec, Name: name }, context.apiMinor)),
        request.origin,
      );
  if (isTaken(name)) throw controlError('service-name-taken', { name });
  const resolved = resolveSpec(view, markClaims(accepted, request.permissions), undefined, request);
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
    spec: serviceWarnings(accepted, canHaveSnapshots(view, spec)),
    ...clusterWarnings(view, id, spec),
  });
  return { id, name, transaction, warnings };
}

/**
 * Decides the replacement of a service's spec. The transaction fails if the service changes before it is applied.
 *
 * @throws {RucheError} As `serviceCreation` does, and if the spec has another name or mode than the service.
 */
export function serviceUpdate(view: View, service: Service, request: ServiceRequest, context: WriteContext): Write {
  if (service.Internal.Run !== undefined) throw controlError('run-immutable', { name: service.Spec.Name ?? '' });
  if (request.spec.Name !== service.Spec.Name) throw controlError('service-rename');
  if (!request.isAccepted) refuseChangeDuringUpgrade(view, service);
  const validated = request.isAccepted ? request.spec : acceptServiceSpec(request.spec, context.apiMinor);
  if (serviceModeKind(validated) !== serviceModeKind(service.Spec)) throw controlError('service-mode-change');
  const accepted = request.isAccepted
    ? validated
    : withUserNamespace(
        acceptContainerLabels(markClaims(validated, request.permissions, service.Spec), service.Spec),
        service.Spec,
      );
  const withData = request.isAccepted ? accepted : keepData(view, service, accepted);
  const resolved = resolveSpec(view, withData, service.ID, request);
  const spec = request.isAccepted ? resolved : keepDeclaredLocations(view, service, resolved);
  const image = chooseImage(service, spec, request, context.random);
  const now = timeOfDay(view, context.now);
  const scaling = request.isAccepted ? undefined : requestedReplicas(service, request.spec, spec, Date.parse(now));
  const { credentials, skipsCanary } = request;
  const update = { spec, credentials, image, skipsCanary, replicas: scaling?.replicas };
  const change = updateSpec(view, service, update, now);
  const name = service.Spec.Name ?? '';
  const warnings = warningsAbout(name, {
    ...changeWarnings(view, service, spec, 'update'),
    image: imageWarnings(nameOf('service', service), spec, image, request),
    autoscaled: scaling?.warnings ?? [],
    'volume-kept': [...keptVolumeWarnings(accepted, spec), ...keptProtectionWarnings(accepted, spec)],
    'data-at-risk': request.isAccepted
      ? []
      : [...manualUpdateWarnings(service.Spec, spec), ...changedLoginWarnings(view, service.Spec, spec)],
    'update-waits': request.isAccepted ? [] : disconnectionWarnings(view, service, spec),
    'volume-nodes-kept': spec === resolved ? [] : [SITES_KEPT_WARNING],
  });
  const transaction = specTransaction(view, service, spec, change, request.routeOwners);
  const { PreviousSpec: stable, Internal } = change.object;
  if (Internal.Canary === undefined || stable === undefined) return { id: service.ID, name, transaction, warnings };
  const preconditions = [...transaction.preconditions, ...checkStableSpec(view, stable, spec)];
  return { id: service.ID, name, transaction: { ...transaction, preconditions }, warnings };
}

/** Returns the spec that an update without a plan gets, so that it loses neither the data nor its protection. */
function keepData(view: View, service: Service, requested: ServiceSpec): ServiceSpec {
  refuseReplacedDirectory(service.Spec, requested);
  const withVolumes = keepImplicitVolumes(view, requested, service.Spec);
  const kept = keepProtection(keepDatabase(withVolumes, service.Spec), service.Spec);
  if (kept !== requested) checkDataLabels(kept);
  refuseDatabaseOverlap(service.Spec, kept);
  return shareWithAddedReplicas(view, service, kept);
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
 * Decides the return of a service to its previous spec, image and credentials. That spec was accepted when it was stored, so
 * the same container labels take effect as before.
 *
 * @throws {RucheError} If there is no previous spec, one of its ports is taken, or an object that it references is gone.
 */
export function serviceRollback(view: View, service: Service, now: Instant, findNetwork?: NetworkLookup): Write {
  refuseChangeDuringUpgrade(view, service);
  const previous = specToRestore(view, service);
  if (previous === undefined) throw controlError('service-no-previous-spec', { id: service.ID });
  const spec = resolveSpec(view, previous, service.ID, { isRollback: true, ...(findNetwork && { findNetwork }) });
  const change = rollBackSpec(view, service, spec, timeOfDay(view, now));
  const { PreviousSpec = previous } = service;
  const keepsRotation = !equalCanonical(previous, keepImplicitVolumes(view, PreviousSpec, service.Spec));
  const name = service.Spec.Name ?? '';
  const warnings = warningsAbout(name, {
    ...changeWarnings(view, service, spec, 'rollback'),
    'volume-kept': keptVolumeWarnings(PreviousSpec, previous),
    'rotation-kept': keepsRotation ? [ROTATION_KEPT_WARNING] : [],
  });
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

/** The docker CLI does not show why an update waits. */
function disconnectionWarnings(view: View, service: Service, { TaskTemplate }: ServiceSpec): readonly Explanation[] {
  const cause = findDisconnection(view, service);
  if (cause === undefined || equalCanonical(TaskTemplate, service.Spec.TaskTemplate)) return [];
  return [
    advise`the update waits, because ${cause}. To replace the tasks anyway, run: ${{ Kind: 'force-rollout', Service: nameOf('service', service) }}`,
  ];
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
  {
    findNetwork = findNetworkExact,
    routeOwners,
    isAccepted,
    isRollback,
  }: Pick<ServiceRequest, 'findNetwork' | 'routeOwners' | 'isAccepted'> & { readonly isRollback?: true },
): ServiceSpec {
  const spec = withNetworkIds(view, requested, findNetwork);
  if (!isAccepted) checkPreviewExists(view, spec);
  checkPreviewIsolation(view, spec, view.get('service', serviceId ?? '')?.Spec);
  for (const [table, references] of referencesOf(spec))
    checkReferencesExist(table, references, ({ id, name }) => view.get(table, id)?.Spec.Name === name);
  checkPorts(view, spec, serviceId);
  if (!isAccepted && !isRollback) checkRouteGuards(spec, view.get('service', serviceId ?? '')?.Spec);
  const ingressConflict =
    findProxyPortConflict(view, spec) ?? findHostConflict(view, spec, serviceId, routeOwners !== undefined);
  if (ingressConflict !== undefined) throw ingressConflict;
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
