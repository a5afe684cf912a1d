/** Takes the requests of Docker's API through validation and admission to their writes. */
import type { Instant } from '../../../base/index.ts';
import {
  acceptContainerLabels,
  acceptServiceSpec,
  advise,
  type Explanation,
  equalCanonical,
  nameOf,
  type Permissions,
  randomName,
  type Service,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { findDisconnection } from '../../replicas/state/index.ts';
import { timeOfDay, type Write, type WriteContext, warningsAbout } from '../../runtime/write-context.ts';
import { keepImplicitVolumes } from '../../volumes/records/index.ts';
import { admit, describeKeptVolumes, dockerOriginOf } from '../admission/index.ts';
import { requestedReplicas } from '../autoscale/index.ts';
import { specToRestore } from '../update/index.ts';
import { markClaims } from './claims.ts';
import { checkPreviewExists } from './preview-isolation.ts';
import { admittedCreation, admittedRollback, admittedUpdate, checkUpdatable, type WriteOptions } from './service.ts';
import type { NetworkLookup } from './service-networks.ts';
import { changedLoginWarnings, manualUpdateWarnings } from './service-warnings.ts';
import { withUserNamespace } from './user-namespace.ts';

export interface ServiceRequest extends WriteOptions {
  /** The complete spec. It need not have been validated, and it may be a changed copy of a stored spec. */
  readonly spec: ServiceSpec;
  /**
   * The permissions of the user who wrote the spec, or undefined for full access. They only determine which
   * claims the nodes must verify. The caller must have authorized the spec.
   */
  readonly permissions: Permissions | undefined;
}

const ROTATION_KEPT_WARNING =
  'the service keeps its rotated secrets and configs: to return to an earlier content, rotate to it';

/**
 * Decides the creation of a service. A spec without a name gets a random one.
 *
 * @throws {RucheError} If the spec is invalid or not admitted, or as `admittedCreation` does.
 */
export function serviceCreation(view: View, request: ServiceRequest, context: WriteContext): Write {
  const isTaken = (candidate: string) => view.byName('service', candidate).length > 0;
  const Name = request.spec.Name || randomName(context.random, isTaken);
  const validated = acceptServiceSpec({ ...request.spec, Name }, context.apiMinor);
  const spec = markClaims(withUserNamespace(acceptContainerLabels(validated)), request.permissions);
  checkPreviewExists(view, spec);
  return admittedCreation(view, admit({ view, origin: 'swarm', live: undefined, spec }), request, context);
}

/**
 * Decides the replacement of a service's spec. The transaction fails if the service changes before it is applied.
 *
 * @throws {RucheError} If the spec is invalid or not admitted, or as `admittedUpdate` does.
 */
export function serviceUpdate(view: View, live: Service, request: ServiceRequest, context: WriteContext): Write {
  if (request.spec.Name !== live.Spec.Name) throw controlError('service-rename');
  const validated = acceptServiceSpec(request.spec, context.apiMinor);
  checkUpdatable(live, validated);
  const labeled = acceptContainerLabels(markClaims(validated, request.permissions, live.Spec), live.Spec);
  checkPreviewExists(view, labeled);
  const admitted = admit({
    view,
    origin: dockerOriginOf(view, live),
    live,
    spec: withUserNamespace(labeled, live.Spec),
  });
  const { spec } = admitted;
  const scaling = requestedReplicas(live, request.spec, spec, Date.parse(timeOfDay(view, context.now)));
  const write = admittedUpdate(view, live, admitted, { ...request, replicas: scaling?.replicas }, context);
  const warnings = warningsAbout(write.name, {
    autoscaled: scaling?.warnings ?? [],
    'data-at-risk': [...manualUpdateWarnings(live.Spec, spec), ...changedLoginWarnings(view, live.Spec, spec)],
    'update-waits': disconnectionWarnings(view, live, write),
  });
  return { ...write, warnings: [...write.warnings, ...warnings] };
}

/**
 * Decides the return of a service to its previous spec, image and credentials. That spec was accepted when it was stored, so
 * the same container labels take effect as before.
 *
 * @throws {RucheError} If there is no previous spec, or as `admittedRollback` does.
 */
export function serviceRollback(view: View, live: Service, now: Instant, findNetwork?: NetworkLookup): Write {
  const spec = specToRestore(view, live);
  if (spec === undefined) throw controlError('service-no-previous-spec', { id: live.ID });
  checkPreviewExists(view, spec);
  const origin = `${dockerOriginOf(view, live)}-rollback` as const;
  const write = admittedRollback(view, live, admit({ view, origin, live, spec }), now, findNetwork);
  const { PreviousSpec = spec } = live;
  const keepsRotation = !equalCanonical(spec, keepImplicitVolumes(view, PreviousSpec, live.Spec));
  const warnings = warningsAbout(write.name, {
    'volume-kept': describeKeptVolumes(PreviousSpec, spec),
    'rotation-kept': keepsRotation ? [ROTATION_KEPT_WARNING] : [],
  });
  return { ...write, warnings: [...write.warnings, ...warnings] };
}

/** The docker CLI does not show why an update waits. */
function disconnectionWarnings(view: View, service: Service, { transaction }: Write): readonly Explanation[] {
  const cause = findDisconnection(view, service);
  const keepsTasks = transaction.changes.some(
    (change) =>
      change.kind === 'put' &&
      change.table === 'service' &&
      equalCanonical(change.object.Spec.TaskTemplate, service.Spec.TaskTemplate),
  );
  if (cause === undefined || keepsTasks) return [];
  return [
    advise`the update waits, because ${cause}. To replace the tasks anyway, run: ${{ Kind: 'force-rollout', Service: nameOf('service', service) }}`,
  ];
}
