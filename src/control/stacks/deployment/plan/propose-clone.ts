import type { View } from '../../../../store/index.ts';
import type { WriteContext } from '../../../runtime/write-context.ts';
import type { CloneStageRequest } from './inputs.ts';
import type { ProposedRevision } from './proposed-revision.ts';
import { Resolver } from './request/object-resolver.ts';

/** Proposes one stage of a clone. The planning steps do not run, because its services are copies of ones that passed through them. */
export function proposeCloneStage(
  view: View,
  request: CloneStageRequest,
  { now, random }: WriteContext,
): ProposedRevision {
  const resolver = new Resolver(view, request.stack, { now, random, permissions: undefined, visible: (all) => all });
  for (const spec of request.networks) resolver.addNetwork(spec);
  for (const kind of ['secret', 'config'] as const) resolver.addPayloads(kind, request.payloads[kind]);
  const services = request.services.map((service) => ({
    ...service,
    Spec: resolver.withPayloadIds(resolver.withNetworkIds(service.Spec)),
  }));
  return { ...resolver.proposed('deploy', services), skipsSnapshots: true };
}
