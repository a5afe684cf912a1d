import {
  canaryPromotion,
  controlError,
  demoteNode,
  nodeRemoval,
  planMoves,
  rebalanceStart,
  runToCompletion,
  type ServiceRequest,
  serviceCreation,
  serviceRemoval,
  serviceRollback,
  serviceUpdate,
  type WriteContext,
} from '../../../src/control/index.ts';
import {
  imageReferenceOf,
  MAX_MOVES,
  type Node,
  type Service,
  type ServiceSpec,
  type TaskMove,
} from '../../../src/model/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import type { Request, ServiceParams } from '../plan/request.ts';
import { fixedPin } from '../world/images.ts';
import { networkTransaction } from './networks.ts';
import { DISK_LABEL } from './placement.ts';
import { withMissingSecrets } from './secrets.ts';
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
  context: WriteContext,
): Transaction {
  const update = (name: string, overrides: Partial<ServiceParams>, force = 0) => {
    const service = getServiceByName(view, name);
    const spec = updatedSpec(service, requestNumber, overrides, force);
    return withMissingSecrets(view, spec, (staged) => serviceUpdate(staged, service, requestFor(spec), context));
  };
  switch (request.kind) {
    case 'create': {
      const spec = buildSpec(request.service, request.defaultSpec, requestNumber);
      return withMissingSecrets(view, spec, (staged) => serviceCreation(staged, requestFor(spec), context));
    }
    case 'createNetwork':
    case 'removeNetwork':
      return networkTransaction(view, request, requestNumber, context);
    case 'scale':
      return update(request.service, { replicas: request.replicas });
    case 'update':
      return update(request.service, request.defaultSpec);
    case 'relabel':
      return update(request.service, {});
    case 'force':
      return update(request.service, {}, 1);
    case 'rebalance':
      return rebalance(view, getServiceByName(view, request.service), context);
    case 'promote':
      return canaryPromotion(getServiceByName(view, request.service));
    case 'rollback':
      return serviceRollback(view, getServiceByName(view, request.service), context.now).transaction;
    case 'remove':
      return serviceRemoval(view, getServiceByName(view, request.service), context.now);
    case 'availability':
      return changeNode(view, request.node, () => ({ Availability: request.to }));
    case 'role':
      return changeRole(view, getNodeByName(view, request.node), request.to);
    case 'removeNode':
      return nodeRemoval(view, getNodeByName(view, request.node), true, context.now);
    case 'label':
      return changeNode(view, request.node, ({ Labels }) => ({ Labels: { ...Labels, [DISK_LABEL]: request.disk } }));
  }
}

/** A client can send any moves, so a service that is balanced gets some that the planner would not choose. */
function rebalance(view: View, service: Service, { now }: WriteContext): Transaction {
  const plans = runToCompletion(planMoves(view, { services: [service], now, maxMoves: MAX_MOVES }));
  const moves = (plans.get(service.ID) ?? []).map(({ task, to }) => ({ Task: task.ID, To: to.ID }));
  const chosen = moves.length > 0 ? moves : movesToNextNode(view, service);
  if (chosen.length === 0) throw controlError('rebalance-refused', { service: service.ID, reason: 'it has no task' });
  return rebalanceStart(view, service, chosen, now);
}

function movesToNextNode(view: View, service: Service): readonly TaskMove[] {
  const nodes = Array.from(view.list('node'), ({ ID }) => ID).sort();
  const running = [...view.tasksOfService(service.ID)].filter(({ DesiredState }) => DesiredState === 'running');
  return running.slice(0, 3).flatMap(({ ID, NodeID }) => {
    const To = NodeID && nodes[(nodes.indexOf(NodeID) + 1) % nodes.length];
    return To === undefined ? [] : [{ Task: ID, To }];
  });
}

function requestFor(spec: ServiceSpec): ServiceRequest {
  return { spec, credentials: undefined, permissions: undefined, latestPin: fixedPin(imageReferenceOf(spec)) };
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

function getServiceByName(view: View, name: string): Service {
  const [service] = view.byName('service', name);
  if (service === undefined) throw controlError('object-not-found', { object: 'service', id: name });
  return service;
}

function getNodeByName(view: View, name: string): Node {
  const [node] = view.byName('node', name);
  if (node === undefined) throw controlError('object-not-found', { object: 'node', id: name });
  return node;
}

function updatedSpec(
  service: Service,
  requestNumber: number,
  overrides: Partial<ServiceParams>,
  force: number,
): ServiceSpec {
  const forced = Number(service.Spec.TaskTemplate?.ForceUpdate ?? 0) + force;
  return buildSpec(service.Spec.Name ?? '', { ...paramsOf(service.Spec), ...overrides }, requestNumber, forced);
}
