import {
  desiredReplicas,
  type RevisionService,
  type ServiceSpec,
  type StoredStack,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { markClaims } from '../../../../services/writes/index.ts';
import { keepImplicitVolumes } from '../../../../volumes/records/index.ts';
import { about } from '../../revisions/errors.ts';
import { reusableCredentials } from '../../revisions/live-content.ts';
import { contentOf, deployedReplicas, nameOfSpec, servicesOfStack, sourceOf } from '../../revisions/lookup.ts';
import type { ProposedRevision, RevisionContext } from '../proposed-revision.ts';
import { mapNetworks, Resolver } from '../request/object-resolver.ts';

/**
 * Copies a kept revision for a rollback. Networks that have been removed since are created again.
 *
 * @throws {RucheError} If a secret, a config or an external network of the revision is gone.
 */
export function proposeRollback(
  view: View,
  stack: StoredStack,
  number: number,
  context: RevisionContext,
): ProposedRevision {
  const { Services, Networks, Payloads, Checkout, Inputs } = contentOf(view, stack, number);
  const resolver = new Resolver(view, stack.Spec.Name, context);
  for (const { Spec } of Networks) if (Spec !== undefined) resolver.addNetwork(Spec);
  for (const payload of Payloads) resolver.keepPayload(payload, number);
  const networkNames = new Map(Networks.map(({ ID, Name }) => [ID, Name]));
  const liveServices = servicesOfStack(view, stack.Spec.Name);
  // A revision that has named its anonymous volumes already lists every volume that it needs below another mount.
  // Keeping a further one from the live service would hide the files of that mount.
  const keepsNested = !hasNamedItsVolumes(stack, number);
  const deployed = deployedReplicas(view, stack, number);
  const copies = Services.map((service) =>
    about(`service ${service.Spec.Name}`, (): RevisionService => {
      const live = liveServices.get(nameOfSpec(service.Spec));
      const wasStoppedManually = desiredReplicas(service.Spec) === 0 && (deployed[nameOfSpec(service.Spec)] ?? 0) > 0;
      const scaled = wasStoppedManually ? withReplicasOf(service.Spec, live?.Spec) : service.Spec;
      const named = mapNetworks(
        keepImplicitVolumes(view, scaled, live?.Spec, { keepsNested }),
        (id) => networkNames.get(id) ?? id,
      );
      const Spec = markClaims(resolver.withNetworkIds(named), context.permissions, live?.Spec);
      // The credentials of an old revision may have expired.
      const Credentials = (live && reusableCredentials(live, Spec)) ?? service.Credentials;
      return { ...service, Spec, ...(Credentials && { Credentials }) };
    }),
  );
  return {
    ...resolver.proposed('rollback', copies, Checkout, Inputs),
    copyOf: number,
    source: sourceOf(stack, number),
  };
}

/** A service that was stopped for maintenance, and that a later deployment has started, keeps running in a rollback. */
function withReplicasOf(spec: ServiceSpec, live: ServiceSpec | undefined): ServiceSpec {
  const Replicated = live?.Mode?.Replicated;
  return Replicated === undefined || spec.Mode?.Replicated === undefined ? spec : { ...spec, Mode: { Replicated } };
}

function hasNamedItsVolumes(stack: StoredStack, number: number): boolean {
  const record = stack.History.find((each) => each.Number === number);
  if (record?.CopyOf !== undefined) return hasNamedItsVolumes(stack, record.CopyOf);
  return record?.Origin === 'deploy' && stack.TracksDataSince !== undefined && number >= stack.TracksDataSince;
}
