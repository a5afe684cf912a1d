import {
  acceptContainerLabels,
  haveSameContainers,
  type ImagePin,
  imageReferenceOf,
  isMutableReference,
  pinDigest,
  pinOf,
  type RevisionService,
  type Service,
  type ServiceSpec,
  withoutProject,
} from '../../../../../model/index.ts';
import { findingsAbout } from '../../../../runtime/write-context.ts';
import { markClaims, withUserNamespace } from '../../../../services/writes/index.ts';
import { keepDeclaredLocations } from '../../../../volumes/records/index.ts';
import { hasPin, specFor } from '../../revisions/compare.ts';
import { about } from '../../revisions/errors.ts';
import { liveContent, mergeObjects, reusableCredentials } from '../../revisions/live-content.ts';
import { baseRevision, nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { describePartialHandover } from '../../revisions/volume-handover.ts';
import { type ProposedRevision, type RevisionContext, withViolations } from '../proposed-revision.ts';
import { type AcceptedRequest, keepsService } from './accept-request.ts';
import { addsSocketUser, withLiveDerivedLabels } from './derived-labels.ts';
import { Resolver } from './object-resolver.ts';

/**
 * Replaces the names in a revision with IDs, and decides which networks and which versions of secrets and configs it needs.
 *
 * @throws {RucheError} If an external object is missing, or if an object cannot be created.
 */
export function resolveNames(
  requested: ProposedRevision,
  request: AcceptedRequest,
  context: RevisionContext,
): ProposedRevision {
  const { view, stack, content } = requested;
  const resolver = new Resolver(view, stack, context);
  for (const spec of request.networks) resolver.addNetwork(spec);
  for (const kind of ['secret', 'config'] as const) resolver.addPayloads(kind, request.payloads[kind]);
  const liveServices = servicesOfStack(view, stack);
  const needsNames = addsSocketUser(liveServices.values(), content.Services);
  const Services = content.Services.map((service) =>
    about(`service ${service.Spec.Name}`, (): RevisionService => {
      const live = liveServices.get(nameOfSpec(service.Spec));
      const resolved = resolver.withPayloadIds(resolver.withNetworkIds(service.Spec));
      const labeled = acceptContainerLabels(markClaims(resolved, context.permissions, live?.Spec), live?.Spec);
      const accepted = withUserNamespace(labeled, live?.Spec);
      const Spec = live
        ? keepDeclaredLocations(view, live, keepContainers({ ...service, Spec: accepted }, live, needsNames))
        : accepted;
      const Pin = choosePin(Spec, service.Pin, live);
      const Credentials = service.Credentials ?? (live && reusableCredentials(live, Spec));
      const desired = { Spec, DependsOn: service.DependsOn, ...(Pin && { Pin }), ...(Credentials && { Credentials }) };
      // A service from before version 0.5 gets its user namespace when its tasks are replaced anyway.
      const keepsTasks = live && haveSameContainers(live.Spec, specFor(live, desired)) && hasPin(live, desired);
      return keepsTasks ? desired : { ...desired, Spec: withUserNamespace(Spec) };
    }),
  );
  const earlier = baseRevision(view, stack)?.content.Checkout;
  const checkout = request.checkout ?? (earlier && withoutProject(earlier));
  const prepared = resolver.proposed('deploy', Services, checkout);
  const findings = [...requested.findings, ...prepared.findings];
  const proposed = { ...prepared, findings, violations: requested.violations, source: request.source };
  const keepsOthers = request.isPartial || [...liveServices.keys()].some((name) => keepsService(request, name));
  return keepsOthers ? withOtherServices(proposed, request) : proposed;
}

/** Adds the services that the request keeps, as they run now, so that every revision describes the whole stack. */
function withOtherServices(proposed: ProposedRevision, request: AcceptedRequest): ProposedRevision {
  const { view, stack, content } = proposed;
  const previous = baseRevision(view, stack)?.content;
  const selected = new Set(content.Services.map(({ Spec }) => nameOfSpec(Spec)));
  const liveServices = servicesOfStack(view, stack);
  const removed = new Set(
    [...liveServices.keys()].filter((name) => !selected.has(name) && !keepsService(request, name)),
  );
  const others = liveContent(view, stack, previous, selected.union(removed));
  const kept = others.Services.map((service) => ({
    ...service,
    DependsOn: service.DependsOn.filter(({ Service }) => !removed.has(Service)),
  }));
  const dropped = kept.filter(({ Spec }) => !request.unselected.has(nameOfSpec(Spec)));
  const handovers = content.Services.flatMap((desired) => {
    const name = nameOfSpec(desired.Spec);
    const change = { name, live: liveServices.get(name), desired };
    return dropped.flatMap(({ Spec }) => describePartialHandover(change, Spec) ?? []);
  });
  return {
    ...withViolations(proposed, 'partial-handovers', findingsAbout('refusal', stack, { 'data-at-risk': handovers })),
    kept: new Set(kept.map(({ Spec }) => nameOfSpec(Spec))),
    content: {
      ...content,
      // The selected services depend only on each other, so they can come first.
      Services: [...content.Services, ...kept],
      Networks: mergeObjects(content.Networks, others.Networks, previous?.Networks),
      Payloads: mergeObjects(content.Payloads, others.Payloads, previous?.Payloads),
    },
  };
}

/**
 * Returns the desired spec without the differences that are no reason to replace the service's containers, such as
 * derived labels. If the containers are replaced anyway, the spec keeps them.
 */
function keepContainers(desired: RevisionService, live: Service, needsNames: boolean): ServiceSpec {
  const Spec = keepResolvedImage(withLiveDerivedLabels(desired.Spec, live.Spec, needsNames), live.Spec, desired.Pin);
  const hasSameImage = !isMutableReference(imageReferenceOf(Spec)) || hasPin(live, desired);
  return hasSameImage && haveSameContainers(specFor(live, { ...desired, Spec }), live.Spec) ? Spec : desired.Spec;
}

/**
 * `docker stack deploy` adds the digest and the platforms of a tag to the spec. They stay until the containers change
 * for another reason, or until the tag is known to have moved, so that adopting a stack restarts nothing.
 */
function keepResolvedImage(spec: ServiceSpec, live: ServiceSpec, known: ImagePin | undefined): ServiceSpec {
  const Image = imageReferenceOf(live);
  if (!Image.startsWith(`${imageReferenceOf(spec)}@${known === undefined ? '' : pinDigest(known)}`)) return spec;
  const { ContainerSpec, Placement } = spec.TaskTemplate ?? {};
  const { Placement: { Platforms } = {}, ForceUpdate } = live.TaskTemplate ?? {};
  const TaskTemplate = {
    ...spec.TaskTemplate,
    ContainerSpec: { ...ContainerSpec, Image },
    ...(Platforms && { Placement: { Platforms, ...Placement } }),
    ...(ForceUpdate !== undefined && { ForceUpdate }),
  };
  const kept = { ...spec, TaskTemplate };
  return haveSameContainers(kept, live) ? kept : spec;
}

/**
 * Chooses the exact image that a service's tag stands for. Unless the caller has resolved the tag, a service keeps its
 * image while its reference is the same.
 */
function choosePin(spec: ServiceSpec, known: ImagePin | undefined, live: Service | undefined): ImagePin | undefined {
  const reference = imageReferenceOf(spec);
  if (!isMutableReference(reference)) return undefined;
  return known ?? (reference === imageReferenceOf(live?.Spec) ? pinOf(live?.Internal.Image) : undefined);
}
