/** Takes each service of a revision through the rules of `services/admission`. */
import {
  httpRoutes,
  parentStackOf,
  type RevisionContent,
  type ServiceSpec,
  stackId,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { known, unknown } from '../../../../runtime/fact.ts';
import { type Finding, warning, withNamedSubject } from '../../../../runtime/write-context.ts';
import { type PlanContext, type PlannedOrigin, review } from '../../../../services/admission/index.ts';
import { payloadsOf } from '../../../../services/rotated/index.ts';
import { declaredSpecs, withDeclaredSpecs } from '../../revisions/declared-specs.ts';
import { about } from '../../revisions/errors.ts';
import { liveContent, mergeObjects } from '../../revisions/live-content.ts';
import { baseRevision, nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { predecessorsOf } from '../../revisions/volume-handover.ts';
import type { PlanRequest, RequestInputs } from '../inputs.ts';
import { type ProposedRevision, withFindings } from '../proposed-revision.ts';

export function originOf(request: PlanRequest): PlannedOrigin {
  if (request.kind === 'deploy' && parentStackOf(request.accepted.stack) !== undefined) return 'preview';
  if (request.kind === 'rollback' && request.isFromTrash) return 'restore';
  return request.kind;
}

/** Returns what the user gives up, each as `CODE:NAME`. */
export function acceptedOmissions(request: PlanRequest): readonly string[] {
  if (request.kind === 'deploy') return request.sent.Accepted ?? [];
  return request.kind === 'rollback' ? (request.accepted ?? []) : [];
}

/** Returns the revision with what its services keep, and with the findings of the rules. */
export function admitServices(
  proposed: ProposedRevision,
  request: PlanRequest,
  inputs: RequestInputs,
): ProposedRevision {
  const { view, stack, content, kept } = proposed;
  const origin = originOf(request);
  const liveServices = servicesOfStack(view, stack);
  const contextOf = planContexts(proposed, request, inputs);
  const findings: Finding[] = [];
  const Services = content.Services.map((service) => {
    const name = nameOfSpec(service.Spec);
    if (kept?.has(name)) return service;
    const write = { view, origin, live: liveServices.get(name), spec: service.Spec, plan: contextOf(service.Spec) };
    const { spec, warnings, obstacles } = about(`service ${name}`, () => review(write));
    findings.push(...warnings.map(withNamedSubject), ...obstacles);
    return spec === service.Spec ? service : { ...service, Spec: spec };
  });
  const reviewed = { ...proposed, findings: [...proposed.findings, ...findings] };
  if (Services.every((service, at) => service === content.Services[at])) return reviewed;
  const complete = withAuthServices({ ...reviewed, content: withPayloads(proposed, Services) });
  // The stored Compose files lack what was kept, and a later change of variables must not take that away.
  return { ...complete, content: withDeclaredSpecs(complete.content, declaredSpecs(content)) };
}

function planContexts(
  { view, stack, content }: ProposedRevision,
  request: PlanRequest,
  { volumes }: RequestInputs,
): (spec: ServiceSpec) => PlanContext {
  const sent = request.kind === 'deploy' ? request.sent : {};
  const requests = new Map(sent.Services?.map((service) => [service.Spec?.Name, service]));
  const desired = new Map(content.Services.map((service) => [nameOfSpec(service.Spec), service]));
  const liveServices = servicesOfStack(view, stack);
  const removedSpecs = lastReleasedSpecs(view, stack).filter((spec) => !liveServices.has(nameOfSpec(spec)));
  const removed = removedSpecs.map((Spec) => [nameOfSpec(Spec), { Spec }] as const);
  const earlier = new Map<string, { readonly Spec: ServiceSpec }>([...liveServices, ...removed]);
  const changeOf = (name: string) => ({ name, live: earlier.get(name), desired: desired.get(name) });
  const changes = Array.from(earlier.keys(), changeOf);
  const emptyVolumes = volumes?.inventory.volumes.filter(({ IsEmpty }) => IsEmpty) ?? [];
  const filledNames = new Set(volumes?.inventory.volumes.filter(({ IsEmpty }) => !IsEmpty).map(({ Name }) => Name));
  const common = {
    specs: content.Services.map(({ Spec }) => Spec),
    removedSpecs,
    protection: sent.Protection ?? {},
    emptyPaths: new Set(emptyVolumes.map(({ Name }) => Name)).difference(filledNames),
    allowsEmptyVolumes: (request.kind === 'rollback' ? request.withData : sent.AllowsEmptyVolumes) === true,
    accepted: acceptedOmissions(request),
  };
  return (spec) => {
    const name = nameOfSpec(spec);
    const image = volumes?.images.get(name) ?? unknown('its image has not been read');
    return {
      ...common,
      predecessors: predecessorsOf(changeOf(name), changes).flatMap(({ live }) => live?.Spec ?? []),
      portsWithoutAddress: requests.get(name)?.PortsWithoutAddress ?? [],
      dataStore: image.state === 'known' ? known(image.value.dataStore) : image,
    };
  };
}

/** A stack whose first deployments have all failed has had no release, so its files are still free to change. */
function lastReleasedSpecs(view: View, stack: string): ServiceSpec[] {
  const history = view.get('stack', stackId(stack))?.History ?? [];
  if (!history.some(({ State, Origin }) => State === 'succeeded' && Origin !== 'removal')) return [];
  return baseRevision(view, stack)?.content.Services.map(({ Spec }) => Spec) ?? [];
}

/** Returns the content with other services, and with the versions of the secrets that those use. */
function withPayloads(proposed: ProposedRevision, Services: RevisionContent['Services']): RevisionContent {
  const { view, stack, content } = proposed;
  const usedBy = (services: RevisionContent['Services']) => services.flatMap(({ Spec }) => payloadsOf(view, Spec));
  const used = new Map(usedBy(Services).map((payload) => [payload.ID, payload]));
  const replaced = new Set(usedBy(content.Services).map(({ ID }) => ID)).difference(used);
  const remaining = content.Payloads.filter(({ ID }) => !replaced.has(ID));
  const Payloads = mergeObjects(remaining, [...used.values()], baseRevision(view, stack)?.content.Payloads);
  return { ...content, Services, Payloads };
}

/** Adds the running services that the kept forward authentication needs, with those that they depend on. */
function withAuthServices(proposed: ProposedRevision): ProposedRevision {
  const { view, stack, content } = proposed;
  const routes = content.Services.flatMap(({ Spec }) => httpRoutes(Spec.Labels));
  const keys = routes.flatMap(({ ForwardAuth }) => ForwardAuth?.Service ?? []);
  const present = new Set(content.Services.map(({ Spec }) => nameOfSpec(Spec)));
  const needed = new Set(keys.flatMap((key) => [`${stack}_${key}`, key]));
  const base = baseRevision(view, stack)?.content;
  const running = liveContent(view, stack, base, present).Services;
  // Each service follows its dependencies, so this order finds indirect ones too.
  for (const { Spec, DependsOn } of running.toReversed())
    if (needed.has(nameOfSpec(Spec))) for (const { Service } of DependsOn) needed.add(Service);
  const omitted = new Set(servicesOfStack(view, stack).keys()).difference(needed).union(present);
  const added = liveContent(view, stack, base, omitted);
  if (added.Services.length === 0) return proposed;

  const names = added.Services.map(({ Spec }) => nameOfSpec(Spec));
  const notes = names.map((name) => warning('route', name, `${name}: it stays, because the guard of a route needs it`));
  return {
    ...withFindings(proposed, notes),
    kept: new Set([...(proposed.kept ?? []), ...names]),
    content: {
      ...content,
      Services: [...content.Services, ...added.Services],
      Networks: mergeObjects(content.Networks, added.Networks, base?.Networks),
      Payloads: mergeObjects(content.Payloads, added.Payloads, base?.Payloads),
    },
  };
}
