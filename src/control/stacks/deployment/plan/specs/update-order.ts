/** Decides whether the old and the new task of a service may run at once. See docs/reference/updates.md. */
import {
  autoscalePolicy,
  desiredReplicas,
  findNewOverlap,
  hasNoEntryPoint,
  isExclusive,
  isJob,
  mayReplaceTogether,
  OVERLAP_LABEL,
  ROLLOUT_BLOCKS,
  type RolloutBlock,
  type ServiceSpec,
  STRATEGY_LABEL,
  serviceModeKind,
} from '../../../../../model/index.ts';
import { finding, type Note } from '../../../../runtime/write-context.ts';
import { matches } from '../../revisions/compare.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { DeployRequest } from '../inputs.ts';
import { type ProposedRevision, withFindings } from '../proposed-revision.ts';

/**
 * Gives each service the orders that its file asks for. The steps that add an implicit volume or a lease have made them
 * `stop-first`, which stays for an order that is only a default.
 */
export function withWrittenOrders(proposed: ProposedRevision, { sent, accepted }: DeployRequest): ProposedRevision {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const requests = new Map(sent.Services?.map((service) => [nameOfSpec(service.Spec ?? {}), service]));
  const requestedSpecs = new Map(accepted.services.map(({ Spec }) => [nameOfSpec(Spec), Spec]));
  const findings: Note[] = [];
  const Services = content.Services.map((service) => {
    const name = nameOfSpec(service.Spec);
    const requested = requestedSpecs.get(name);
    if (requested === undefined || isJob(requested)) return service;
    const { DefaultOrders } = requests.get(name) ?? {};
    const written = ROLLOUT_BLOCKS.filter(
      (key) => requested[key]?.Order === 'start-first' && !DefaultOrders?.includes(key),
    );
    if (written.length === 0) return service;

    // Without `DefaultOrders`, a client has not said that its user wants an overlap.
    if (DefaultOrders === undefined) {
      if (written.some((key) => service.Spec[key]?.Order !== 'start-first')) findings.push(overrideNote(name));
      return service;
    }
    return { ...service, Spec: withOverlap(service.Spec, written, liveServices.get(name)?.Spec) };
  });
  return withFindings({ ...proposed, content: { ...content, Services } }, findings);
}

/**
 * Makes a service that starts first only by default stop first while nothing can call it. An unchanged service gets
 * the label with its next change.
 */
export function withDefaultOverlap(proposed: ProposedRevision, { sent }: DeployRequest): ProposedRevision {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const defaults = new Map(sent.Services?.map(({ Spec = {}, DefaultOrders }) => [nameOfSpec(Spec), DefaultOrders]));
  const Services = content.Services.map((service) => {
    const { Spec } = service;
    const startFirst = ROLLOUT_BLOCKS.filter((key) => Spec[key]?.Order === 'start-first');
    const isDefault = startFirst.length > 0 && startFirst.every((key) => defaults.get(nameOfSpec(Spec))?.includes(key));
    if (!isDefault || !hasNoEntryPoint(Spec) || matches(liveServices.get(nameOfSpec(Spec)), service)) return service;
    return { ...service, Spec: { ...Spec, Labels: { [OVERLAP_LABEL]: 'if-listening', ...Spec.Labels } } };
  });
  return { ...proposed, content: { ...content, Services } };
}

/**
 * Lets a service whose file sets no parallelism replace one task first, and then the others together. An unchanged service
 * gets the label with its next change.
 */
export function withDefaultStrategy(proposed: ProposedRevision, { sent }: DeployRequest): ProposedRevision {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const requests = new Map(sent.Services?.map((service) => [nameOfSpec(service.Spec ?? {}), service]));
  const Services = content.Services.map((service) => {
    const { Spec } = service;
    const live = liveServices.get(nameOfSpec(Spec));
    if (!requests.get(nameOfSpec(Spec))?.HasDefaultParallelism || matches(live, service)) return service;
    const gainsTime = serviceModeKind(Spec) === 'global' || (autoscalePolicy(Spec)?.max ?? desiredReplicas(Spec)) > 2;
    const labeled = { ...service, Spec: { ...Spec, Labels: { [STRATEGY_LABEL]: 'one-then-all', ...Spec.Labels } } };
    // After a user has removed replicas manually, an unchanged file must remain unchanged.
    const needsLabel = gainsTime || matches(live, labeled);
    return needsLabel && mayReplaceTogether(labeled.Spec) ? labeled : service;
  });
  return { ...proposed, content: { ...content, Services } };
}

function withOverlap(spec: ServiceSpec, written: readonly RolloutBlock[], live: ServiceSpec | undefined): ServiceSpec {
  let result = spec;
  for (const key of written) result = { ...result, [key]: { ...result[key], Order: 'start-first' } };
  // A service with a lease needs the label for any overlap. For a new one with data, only its user may set it.
  const needsLabel = isExclusive(spec.Labels) && findNewOverlap(result, live) === undefined;
  return needsLabel ? { ...result, Labels: { ...spec.Labels, [OVERLAP_LABEL]: 'always' } } : result;
}

function overrideNote(name: string): Note {
  const message = `${name}: the old task stops first although the order is start-first, because the service has data or a standby; that order needs version 0.7 on the client`;
  return finding('note', 'setting', name, message);
}
