import { explainNode, type NodeExplanation } from '../../control/index.ts';
import type { Node, ServiceId } from '../../model/index.ts';
import { type ApiResponse, list } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { findObject } from './lookup.ts';
import { consistentView, requireManager } from './manager-access.ts';

/**
 * Ruche-specific routes that explain whether each node could run another task of a service, or of a task's spec. The
 * response has one entry per node: `{ID, Hostname, Fits, Reasons: [{Filter, Text}], Tasks, TasksOfService, Failures,
 * Avoided}`.
 */
export function placementRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /ruche/services/{id}/placement', 'service', 'read', async (exchange) => {
      const view = await consistentView(ports.swarm, exchange.signal);
      const { ID, Internal } = findObject(view, 'service', exchange.param('id'));
      return placementResponse(ports, { serviceId: ID, specVersion: Internal.SpecVersion });
    }),
    route('GET /ruche/tasks/{id}/placement', 'task', 'read', async (exchange) => {
      const view = await consistentView(ports.swarm, exchange.signal);
      const { ServiceID, Internal } = findObject(view, 'task', exchange.param('id'));
      return placementResponse(ports, { serviceId: ServiceID, specVersion: Internal.SpecVersion });
    }),
  ];
}

function placementResponse(
  ports: ApiPorts,
  spec: { readonly serviceId: ServiceId; readonly specVersion: number },
): ApiResponse {
  const manager = requireManager(ports.swarm);
  return list([...manager.view().list('node')], ({ ID }) => {
    // Get a new view for each node, because the list may yield to other work between items.
    const view = manager.view();
    const node = view.get('node', ID);
    const explanation = node && explainNode(view, node, spec, manager.storeNow());
    return node === undefined || explanation === undefined ? undefined : toApiPlacement(node, explanation);
  });
}

function toApiPlacement(node: Node, { reasons, tasks, tasksOfService, failures, isAvoided }: NodeExplanation) {
  return {
    ID: node.ID,
    Hostname: node.Description?.Hostname ?? '',
    Fits: reasons.length === 0,
    Reasons: reasons.map(({ filter, text }) => ({ Filter: filter, Text: text })),
    Tasks: tasks,
    TasksOfService: tasksOfService,
    Failures: failures,
    Avoided: isAvoided,
  };
}
