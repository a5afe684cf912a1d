import { explainNode, explainVolumes, type NodeExplanation, type VolumeExplanation } from '../../control/index.ts';
import type { NodeId, ServiceId } from '../../model/index.ts';
import { type ApiResponse, list } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { findObject } from './lookup.ts';
import { consistentView, requireManager } from './manager-access.ts';

/**
 * Ruche-specific routes that explain whether each node could run another task of a service, or of a task's spec. The
 * response has one entry per node: `{ID, Hostname, Fits, Reasons: [{Filter, Text}], Tasks, TasksOfService, Failures,
 * Avoided, Volumes: [{Slot, Text}]}`. A removed node is listed if it has data of the service.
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
      const { ServiceID, Slot, Internal } = findObject(view, 'task', exchange.param('id'));
      return placementResponse(ports, { serviceId: ServiceID, specVersion: Internal.SpecVersion }, Slot);
    }),
  ];
}

function placementResponse(
  ports: ApiPorts,
  spec: { readonly serviceId: ServiceId; readonly specVersion: number },
  onlySlot?: number,
): ApiResponse {
  const manager = requireManager(ports.swarm);
  const volumesByNode = Map.groupBy(
    explainVolumes(manager.view(), spec.serviceId).filter(({ slot }) => onlySlot === undefined || slot === onlySlot),
    ({ nodeId }) => nodeId,
  );
  const nodeIds = new Set([...Array.from(manager.view().list('node'), ({ ID }) => ID), ...volumesByNode.keys()]);
  return list([...nodeIds], (ID) => {
    // Get a new view for each node, because the list may yield to other work between items.
    const view = manager.view();
    const node = view.get('node', ID);
    const volumes = volumesByNode.get(ID) ?? [];
    const hostname = node === undefined ? volumes[0]?.hostname : (node.Description?.Hostname ?? '');
    const explanation = node === undefined ? REMOVED_NODE : explainNode(view, node, spec, manager.storeNow());
    return hostname === undefined || explanation === undefined
      ? undefined
      : toApiPlacement(ID, hostname, explanation, volumes);
  });
}

const REMOVED_NODE: NodeExplanation = {
  reasons: [{ filter: 'ready', text: 'node was removed' }],
  tasks: 0,
  tasksOfService: 0,
  failures: 0,
  isAvoided: false,
};

function toApiPlacement(
  ID: NodeId,
  Hostname: string,
  { reasons, tasks, tasksOfService, failures, isAvoided }: NodeExplanation,
  volumes: readonly VolumeExplanation[],
) {
  return {
    ID,
    Hostname,
    Fits: reasons.length === 0,
    Reasons: reasons.map(({ filter, text }) => ({ Filter: filter, Text: text })),
    Tasks: tasks,
    TasksOfService: tasksOfService,
    Failures: failures,
    Avoided: isAvoided,
    ...(volumes.length > 0 && { Volumes: volumes.map(({ slot, text }) => ({ Slot: slot, Text: text })) }),
  };
}
