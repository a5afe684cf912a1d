import { hasHttpRoutes, isJob, type ServiceSpec } from '../../../../../model/index.ts';
import { matches } from '../../revisions/compare.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/**
 * Adds the labels that make a service start and restart as it would under Compose. A service that `docker stack deploy`
 * has created gets them with its next change.
 */
export function withComposeStartup(proposed: ProposedRevision): ProposedRevision {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const Services = content.Services.map((service) => {
    const { Spec } = service;
    if (matches(liveServices.get(nameOfSpec(Spec)), service)) return service;
    const Labels = {
      'ruche.startup': 'compose',
      ...(mayComplete(Spec) && { 'ruche.may-complete': 'true' }),
      ...Spec.Labels,
    };
    return { ...service, Spec: { ...Spec, Labels } };
  });
  return { ...proposed, content: { ...content, Services } };
}

function mayComplete(spec: ServiceSpec): boolean {
  const isServer = hasHttpRoutes(spec.Labels) || (spec.EndpointSpec?.Ports ?? []).length > 0;
  return !isServer && !isJob(spec) && spec.TaskTemplate?.RestartPolicy === undefined;
}
