import { apiError } from '../../../src/api/index.ts';
import type { Instant, Random } from '../../../src/base/index.ts';
import {
  controlError,
  cooldownWrites,
  demoteNode,
  nodeRemoval,
  rollBackSpec,
  updateSpec,
} from '../../../src/control/index.ts';
import {
  clockOffsetMs,
  type Node,
  newId,
  type Service,
  type ServiceId,
  type ServiceSpec,
  timestamp,
  withNextJobIteration,
} from '../../../src/model/index.ts';
import type { Change, Transaction, View } from '../../../src/store/index.ts';
import type { Request } from '../plan/request.ts';
import { networkTransaction, specPreconditions, withNetworkIds } from './networks.ts';
import { DISK_LABEL } from './placement.ts';
import { createMissingSecrets } from './secrets.ts';
import { buildSpec, paramsOf } from './service-spec.ts';

/**
 * Builds the transaction that the API would build for a request in the current state.
 *
 * @throws {RucheError} If the API would reject the request.
 */
export function buildTransaction(
  view: View,
  request: Request,
  requestNumber: number,
  { random, now }: { readonly random: Random; readonly now: Instant },
): Transaction {
  switch (request.kind) {
    case 'create':
      return create(view, withNetworkIds(view, buildSpec(request.service, request.defaultSpec, requestNumber)), random);
    case 'createNetwork':
    case 'removeNetwork':
      return networkTransaction(view, request, requestNumber, { random, now });
    case 'scale': {
      const service = getServiceByName(view, request.service);
      return replace(view, service, updatedSpec(service, requestNumber, { replicas: request.replicas }));
    }
    case 'update': {
      const service = getServiceByName(view, request.service);
      return replace(view, service, updatedSpec(service, requestNumber, request.defaultSpec));
    }
    case 'relabel': {
      const service = getServiceByName(view, request.service);
      return replace(view, service, updatedSpec(service, requestNumber, {}));
    }
    case 'force': {
      const service = getServiceByName(view, request.service);
      return replace(view, service, updatedSpec(service, requestNumber, {}, 1));
    }
    case 'rollback':
      return rollBack(view, getServiceByName(view, request.service));
    case 'remove': {
      const { ID: id, Endpoint, Internal } = getServiceByName(view, request.service);
      const ips = (Endpoint?.VirtualIPs ?? []).map(({ NetworkID, Addr }) => ({
        Network: NetworkID,
        Addresses: [Addr],
      }));
      const cooldowns = cooldownWrites(view, ips, now);
      return {
        preconditions: [
          { kind: 'revision', table: 'service', id, revision: Internal.Revision },
          ...cooldowns.preconditions,
        ],
        changes: [{ kind: 'remove', table: 'service', id }, ...cooldowns.changes],
      };
    }
    case 'availability':
      return changeNode(view, request.node, () => ({ Availability: request.to }));
    case 'role':
      return changeRole(view, getNodeByName(view, request.node), request.to);
    case 'removeNode':
      return nodeRemoval(view, getNodeByName(view, request.node), true, now);
    case 'label':
      return changeNode(view, request.node, ({ Labels }) => ({ Labels: { ...Labels, [DISK_LABEL]: request.disk } }));
  }
}

function changeRole(view: View, node: Node, to: Node['Spec']['Role']): Transaction {
  if (to === 'worker') return demoteNode(view, node.ID);
  return changeNode(view, node.Description?.Hostname ?? '', () => ({ Role: 'manager' }));
}

function changeNode(view: View, name: string, change: (spec: Node['Spec']) => Partial<Node['Spec']>): Transaction {
  const node = getNodeByName(view, name);
  const object: Node = { ...node, Spec: { ...node.Spec, ...change(node.Spec) } };
  return {
    preconditions: [{ kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision }],
    changes: [{ kind: 'put', table: 'node', object, newVersion: true }],
  };
}

export function getServiceByName(view: View, name: string): Service {
  const [service] = view.byName('service', name);
  if (service === undefined) throw controlError('object-not-found', { object: 'service', id: name });
  return service;
}

function getNodeByName(view: View, name: string): Node {
  const [node] = view.byName('node', name);
  if (node === undefined) throw controlError('object-not-found', { object: 'node', id: name });
  return node;
}

function create(view: View, Spec: ServiceSpec, random: Random): Transaction {
  const Name = Spec.Name ?? '';
  if (view.byName('service', Name).length > 0) throw apiError('service-name-taken', { name: Name });
  // A new ID can be cast to any ID type.
  const id = newId(random) as ServiceId;
  const createdAt = timestamp(view.storeTime + clockOffsetMs(view));
  const object: Service = {
    ID: id,
    Version: { Index: 0 },
    CreatedAt: createdAt,
    UpdatedAt: createdAt,
    Spec,
    Internal: { Revision: 0, SpecVersion: 0 },
  };
  return {
    preconditions: [
      { kind: 'absent', table: 'service', id },
      { kind: 'nameFree', table: 'service', name: Name },
      ...specPreconditions(Spec),
    ],
    changes: [
      { kind: 'put', table: 'service', object: withNextJobIteration(object, undefined, createdAt), newVersion: true },
      ...createMissingSecrets(view, Spec),
    ],
  };
}

function updatedSpec(
  service: Service,
  requestNumber: number,
  overrides: Partial<ReturnType<typeof paramsOf>>,
  force = 0,
): ServiceSpec {
  const forced = Number(service.Spec.TaskTemplate?.ForceUpdate ?? 0) + force;
  return buildSpec(service.Spec.Name ?? '', { ...paramsOf(service.Spec), ...overrides }, requestNumber, forced);
}

function replace(view: View, service: Service, sent: ServiceSpec): Transaction {
  const spec = withNetworkIds(view, sent);
  return updateTransaction(
    view,
    service,
    spec,
    updateSpec(view, service, { spec }, timestamp(view.storeTime + clockOffsetMs(view))),
  );
}

function rollBack(view: View, service: Service): Transaction {
  if (service.PreviousSpec === undefined) throw apiError('service-no-previous-spec', { id: service.ID });
  const spec = withNetworkIds(view, service.PreviousSpec);
  return updateTransaction(
    view,
    service,
    spec,
    rollBackSpec(view, service, spec, timestamp(view.storeTime + clockOffsetMs(view))),
  );
}

function updateTransaction(view: View, service: Service, spec: ServiceSpec, change: Change): Transaction {
  return {
    preconditions: [
      { kind: 'version', table: 'service', id: service.ID, index: service.Version.Index },
      { kind: 'revision', table: 'service', id: service.ID, revision: service.Internal.Revision },
      ...specPreconditions(spec, service),
    ],
    changes: [change, ...createMissingSecrets(view, spec)],
  };
}
