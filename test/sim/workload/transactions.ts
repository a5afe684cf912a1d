import { apiError } from '../../../src/api/index.ts';
import type { Instant, Random } from '../../../src/base/index.ts';
import { controlError, demotion, nodeRemoval, restOf } from '../../../src/control/index.ts';
import {
  isJob,
  type Node,
  newId,
  type Service,
  type ServiceId,
  type ServiceSpec,
  timestamp,
  withNextRun,
} from '../../../src/model/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import type { Request } from '../plan/request.ts';
import { networkTransaction, stillFits, withNetworkIds } from './networks.ts';
import { DISK_LABEL } from './placement.ts';
import { missingSecrets } from './secrets.ts';
import { specOf, wishOf } from './service-spec.ts';

/** What the API makes of a request on the present state. Throws a `RucheError` where it would answer with one. */
export function transactionOf(
  view: View,
  request: Request,
  number: number,
  { random, now }: { readonly random: Random; readonly now: Instant },
): Transaction {
  switch (request.kind) {
    case 'create':
      return create(view, withNetworkIds(view, specOf(request.service, request.wish, number)), random);
    case 'createNetwork':
    case 'removeNetwork':
      return networkTransaction(view, request, number, { random, now });
    case 'scale': {
      const service = serviceNamed(view, request.service);
      return replace(view, service, changed(service, number, { replicas: request.replicas }));
    }
    case 'update': {
      const service = serviceNamed(view, request.service);
      return replace(view, service, changed(service, number, request.wish));
    }
    case 'relabel': {
      const service = serviceNamed(view, request.service);
      return replace(view, service, changed(service, number, {}));
    }
    case 'force': {
      const service = serviceNamed(view, request.service);
      return replace(view, service, changed(service, number, {}, 1));
    }
    case 'rollback':
      return rollBack(view, serviceNamed(view, request.service));
    case 'remove': {
      const { ID: id, Endpoint, Internal } = serviceNamed(view, request.service);
      const ips = (Endpoint?.VirtualIPs ?? []).map(({ NetworkID, Addr }) => ({
        Network: NetworkID,
        Addresses: [Addr],
      }));
      const rests = restOf(view, ips, now);
      return {
        preconditions: [
          { kind: 'revision', table: 'service', id, revision: Internal.Revision },
          ...rests.preconditions,
        ],
        changes: [{ kind: 'remove', table: 'service', id }, ...rests.changes],
      };
    }
    case 'availability':
      return changeNode(view, request.node, () => ({ Availability: request.to }));
    case 'role':
      return changeRole(view, nodeNamed(view, request.node), request.to);
    case 'removeNode':
      return nodeRemoval(view, nodeNamed(view, request.node), true, now);
    case 'label':
      return changeNode(view, request.node, ({ Labels }) => ({ Labels: { ...Labels, [DISK_LABEL]: request.disk } }));
  }
}

function changeRole(view: View, node: Node, to: Node['Spec']['Role']): Transaction {
  if (to === 'worker') return demotion(view, node.ID);
  return changeNode(view, node.Description?.Hostname ?? '', () => ({ Role: 'manager' }));
}

function changeNode(view: View, name: string, change: (spec: Node['Spec']) => Partial<Node['Spec']>): Transaction {
  const node = nodeNamed(view, name);
  const object: Node = { ...node, Spec: { ...node.Spec, ...change(node.Spec) } };
  return {
    preconditions: [{ kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision }],
    changes: [{ kind: 'put', table: 'node', object, newVersion: true }],
  };
}

export function serviceNamed(view: View, name: string): Service {
  const [service] = view.byName('service', name);
  if (service === undefined) throw controlError('object-not-found', { object: 'service', id: name });
  return service;
}

function nodeNamed(view: View, name: string): Node {
  const [node] = view.byName('node', name);
  if (node === undefined) throw controlError('object-not-found', { object: 'node', id: name });
  return node;
}

function create(view: View, Spec: ServiceSpec, random: Random): Transaction {
  const Name = Spec.Name ?? '';
  if (view.byName('service', Name).length > 0) throw apiError('service-name-taken', { name: Name });
  // A new id is of the kind that it is made for.
  const id = newId(random) as ServiceId;
  const at = timestamp(view.storeTime);
  const object: Service = {
    ID: id,
    Version: { Index: 0 },
    CreatedAt: at,
    UpdatedAt: at,
    Spec,
    Internal: { Revision: 0, SpecVersion: 0 },
  };
  return {
    preconditions: [
      { kind: 'absent', table: 'service', id },
      { kind: 'nameFree', table: 'service', name: Name },
      ...stillFits(Spec),
    ],
    changes: [
      { kind: 'put', table: 'service', object: withNextRun(object, undefined, at), newVersion: true },
      ...missingSecrets(view, Spec),
    ],
  };
}

function changed(service: Service, number: number, by: Partial<ReturnType<typeof wishOf>>, force = 0): ServiceSpec {
  const forced = Number(service.Spec.TaskTemplate?.ForceUpdate ?? 0) + force;
  return specOf(service.Spec.Name ?? '', { ...wishOf(service.Spec), ...by }, number, forced);
}

function replace(view: View, service: Service, sent: ServiceSpec): Transaction {
  const Spec = withNetworkIds(view, sent);
  const { UpdateStatus: _status, ...kept } = service;
  const { Rollout: _rollout, ...internal } = service.Internal;
  const object: Service = {
    ...kept,
    Spec,
    PreviousSpec: service.Spec,
    Internal: { ...internal, PreviousSpecVersion: service.Internal.SpecVersion },
  };
  return writing(view, service, object);
}

function rollBack(view: View, service: Service): Transaction {
  if (service.PreviousSpec === undefined) throw apiError('service-no-previous-spec', { id: service.ID });
  const { Rollout: _rollout, ...internal } = service.Internal;
  const object: Service = {
    ...service,
    Spec: withNetworkIds(view, service.PreviousSpec),
    PreviousSpec: service.Spec,
    // Nothing is rolled back in a job: it runs again.
    ...(isJob(service.Spec)
      ? {}
      : {
          UpdateStatus: {
            State: 'rollback_started',
            StartedAt: timestamp(view.storeTime),
            Message: 'manually requested rollback',
          },
        }),
    Internal: { ...internal, PreviousSpecVersion: service.Internal.SpecVersion },
  };
  return writing(view, service, object);
}

function writing(view: View, service: Service, changed: Service): Transaction {
  const object = withNextRun(changed, service, timestamp(view.storeTime));
  return {
    preconditions: [
      { kind: 'version', table: 'service', id: service.ID, index: service.Version.Index },
      { kind: 'revision', table: 'service', id: service.ID, revision: service.Internal.Revision },
      ...stillFits(object.Spec, service),
    ],
    changes: [{ kind: 'put', table: 'service', object, newVersion: true }, ...missingSecrets(view, object.Spec)],
  };
}
