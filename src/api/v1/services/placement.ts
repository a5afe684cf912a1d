import type { NodePlacement } from '../../../contract/index.ts';
import {
  explainNode,
  explainVolumes,
  type NodeExplanation,
  type VolumeExplanation,
  visibleView,
} from '../../../control/index.ts';
import type { NodeId, ServiceId } from '../../../model/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ListResponse, list } from '../../http/response.ts';
import { findNewestTask } from '../../lookup/find-task.ts';
import { findObject } from '../../lookup/objects.ts';
import { consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

/** A placement has one entry per node. A removed node is listed if it has data of the service. */
export function placementHandlers(ports: ApiPorts) {
  return {
    'GET /services/{id}/placement': async (exchange) => {
      const view = await consistentView(ports.swarm, exchange.signal);
      const { ID, Internal } = findObject(view, 'service', exchange.param('id'));
      return placementResponse(ports, exchange, { serviceId: ID, specVersion: Internal.SpecVersion });
    },
    'GET /tasks/{id}/placement': async (exchange) => {
      const view = await consistentView(ports.swarm, exchange.signal);
      const { ServiceID, Slot, Internal } = findNewestTask(view, exchange.param('id'));
      return placementResponse(ports, exchange, { serviceId: ServiceID, specVersion: Internal.SpecVersion }, Slot);
    },
  } satisfies Handlers;
}

function placementResponse(
  ports: ApiPorts,
  { identity }: Exchange,
  spec: { readonly serviceId: ServiceId; readonly specVersion: number },
  onlySlot?: number,
): ListResponse<NodePlacement> {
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
    if (hostname === undefined || explanation === undefined) return undefined;
    // All tasks decide whether another one fits, but only those that the caller may see are counted.
    const visible = visibleView(view, identity?.permissions);
    const counted =
      node === undefined || visible === view ? explanation : explainNode(visible, node, spec, manager.storeNow());
    return toApiPlacement(ID, hostname, { ...explanation, tasks: counted?.tasks ?? 0 }, volumes);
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
): NodePlacement {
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
