import { servicesOfStack } from '../../../src/control/index.ts';
import type { ServiceSpec } from '../../../src/model/index.ts';
import type { Change, Transaction, View } from '../../../src/store/index.ts';

function older<T extends { readonly Spec: ServiceSpec }>(service: T): T {
  return { ...service, Spec: olderSpec(service.Spec) };
}

function olderSpec(spec: ServiceSpec): ServiceSpec {
  const { UserNamespace: _choice, ...ContainerSpec } = spec.TaskTemplate?.ContainerSpec ?? {};
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}

/** Rewrites the services of a stack and all revisions, as if they had been stored before there were user namespaces. */
export function withoutUserNamespaces(view: View, stack: string): Transaction {
  const changes: Change[] = [];
  for (const service of servicesOfStack(view, stack).values()) {
    const PreviousSpec = service.PreviousSpec && olderSpec(service.PreviousSpec);
    const Internal = { ...service.Internal, SpecVersion: service.Internal.SpecVersion + 1 };
    const object = { ...older(service), ...(PreviousSpec && { PreviousSpec }), Internal };
    changes.push({ kind: 'put', table: 'service', object, newVersion: true });
  }
  for (const revision of view.list('stackRevision')) {
    const { Content } = revision.Internal;
    const Internal = { ...revision.Internal, Content: { ...Content, Services: Content.Services.map(older) } };
    changes.push({ kind: 'put', table: 'stackRevision', object: { ...revision, Internal } });
  }
  return { preconditions: [], changes };
}
