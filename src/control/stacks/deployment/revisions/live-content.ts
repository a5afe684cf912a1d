/** Reads what a new revision takes from the live objects of its stack. */
import {
  type Network,
  pinOf,
  type RevisionContent,
  type RevisionNetwork,
  type RevisionPayload,
  type RevisionService,
  registryOf,
  type Service,
  type ServiceSpec,
  taskNetworks,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { payloadsOf } from '../../../services/rotated/index.ts';
import { declaredSpecs, withDeclaredSpecs } from './declared-specs.ts';
import { nameOfSpec, servicesOfStack, stackOfSpec } from './lookup.ts';

/**
 * Records the live services of a stack as a revision.
 *
 * @param previous Provides the dependencies between the services and the record of the checkout, which only revisions know.
 * @param omitted The names of services to leave out.
 */
export function liveContent(
  view: View,
  stack: string,
  previous: RevisionContent | undefined,
  omitted?: ReadonlySet<string>,
): RevisionContent {
  const live = servicesOfStack(view, stack);
  const dependencies = new Map(previous?.Services.map(({ Spec, DependsOn }) => [nameOfSpec(Spec), DependsOn]));
  const networks = new Map<string, RevisionNetwork>();
  const payloads = new Map<string, RevisionPayload>();
  const Services: RevisionService[] = [];
  for (const name of new Set([...dependencies.keys(), ...live.keys()])) {
    const service = live.get(name);
    if (service === undefined || omitted?.has(name)) continue;
    const { Spec, Internal } = service;
    const { Credentials } = Internal;
    const Pin = pinOf(Internal.Image);
    const DependsOn = (dependencies.get(name) ?? []).filter(({ Service }) => live.has(Service));
    Services.push({ Spec, DependsOn, ...(Pin && { Pin }), ...(Credentials && { Credentials }) });
    for (const { Target = '' } of taskNetworks(Spec)) {
      const network = view.get('network', Target);
      if (network !== undefined) networks.set(Target, describeNetwork(network, stackOfSpec(network.Spec) === stack));
    }
    for (const payload of payloadsOf(view, Spec)) payloads.set(payload.ID, payload);
  }
  const { Checkout, Inputs } = previous ?? {};
  const content = {
    Services,
    Networks: [...networks.values()],
    Payloads: [...payloads.values()],
    ...(Checkout && { Checkout }),
    ...(Inputs && { Inputs }),
  };
  return withDeclaredSpecs(content, declaredSpecs(previous));
}

/** Prefers the `recorded` form of a live object, because only a revision knows whether it was declared external. */
export function mergeObjects<Entry extends { readonly ID: string }>(
  requested: readonly Entry[],
  live: readonly Entry[],
  recorded: readonly Entry[] = [],
): Entry[] {
  const requestedIds = new Set(requested.map(({ ID }) => ID));
  const recordedById = new Map(recorded.map((entry) => [entry.ID, entry]));
  const added = live.filter(({ ID }) => !requestedIds.has(ID));
  return [...requested, ...added.map((entry) => recordedById.get(entry.ID) ?? entry)];
}

export function describeNetwork({ ID, Spec }: Network, isManaged: boolean): RevisionNetwork {
  return { ID, Name: Spec.Name ?? '', ...(isManaged && { Spec }) };
}

/**
 * Returns the registry credentials of a live service if `spec` uses the same registry. They may belong to another user,
 * so they must not be sent to any other registry.
 */
export function reusableCredentials(live: Service, spec: ServiceSpec) {
  return registryOf(live.Spec) === registryOf(spec) ? live.Internal.Credentials : undefined;
}
