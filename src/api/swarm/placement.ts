import { explainNode, type NodeAnswer } from '../../control/index.ts';
import type { Node, ServiceId } from '../../model/index.ts';
import { type ApiResponse, list } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { findObject } from './lookup.ts';
import { freshView, managerOf } from './manager-access.ts';

/**
 * Of our own, not Docker's: what each node says to one more task of a service, or of a task's spec. An array of `{ID, Hostname, Fits,
 * Reasons: [{Filter, Text}], Tasks, TasksOfService, Failures, Avoided}`, one for each node.
 */
export function placementRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /ruche/services/{id}/placement', 'service', 'read', async (exchange) => {
      const view = await freshView(ports.swarm, exchange.signal);
      const { ID, Internal } = findObject(view, 'service', exchange.param('id'));
      return answerFor(ports, { serviceId: ID, specVersion: Internal.SpecVersion });
    }),
    route('GET /ruche/tasks/{id}/placement', 'task', 'read', async (exchange) => {
      const view = await freshView(ports.swarm, exchange.signal);
      const { ServiceID, Internal } = findObject(view, 'task', exchange.param('id'));
      return answerFor(ports, { serviceId: ServiceID, specVersion: Internal.SpecVersion });
    }),
  ];
}

function answerFor(
  ports: ApiPorts,
  spec: { readonly serviceId: ServiceId; readonly specVersion: number },
): ApiResponse {
  const manager = managerOf(ports.swarm);
  return list([...manager.view().list('node')], ({ ID }) => {
    // The view is taken anew: between two nodes other things may be done.
    const view = manager.view();
    const node = view.get('node', ID);
    const answer = node && explainNode(view, node, spec, manager.storeNow());
    return node === undefined || answer === undefined ? undefined : shown(node, answer);
  });
}

function shown(node: Node, { reasons, tasks, tasksOfService, failures, isAvoided }: NodeAnswer) {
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
