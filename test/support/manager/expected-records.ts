import { standaloneAttachments } from '../../../src/control/index.ts';
import {
  networkRecord,
  nodeRecords,
  serviceRecords,
  taskRecords,
} from '../../../src/manager/dispatcher/endpoints/records.ts';
import {
  candidateNodes,
  type EndpointRecord,
  INGRESS,
  type Network,
  type NodeId,
  type ServiceId,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';

/**
 * Yields all records that a node should have for a network. Unlike the dispatcher, it computes them from scratch.
 *
 * On the ingress network, a node that runs tasks needs the records of all nodes, because clients can connect through
 * any of them. Any other node needs only its own record and those of the nodes that run tasks.
 * The candidates for a floating address count as such nodes.
 */
export function* recordsForNetwork(view: View, network: Network, nodeId: NodeId): Iterable<EndpointRecord> {
  const networkEntry = networkRecord(view, network);
  if (networkEntry === undefined) return;
  yield networkEntry;
  const candidates = candidateNodes(view.cluster()?.Spec, view.list('node'));
  const hosts = new Set(candidates.map(({ ID }) => ID));
  for (const record of workloadRecords(view, network)) {
    if (record.Kind === 'task') hosts.add(record.NodeID);
    yield record;
  }
  const needsAllNodes = network.Spec.Ingress !== true || hosts.has(nodeId);
  for (const node of view.list('node'))
    if (needsAllNodes || node.ID === nodeId || hosts.has(node.ID))
      yield* nodeRecords(view, node).filter(({ Network }) => Network === network.ID);
}

/** Yields the records of the services on a network, their tasks, and its standalone containers. */
function* workloadRecords(view: View, network: Network): Iterable<EndpointRecord> {
  const isOnNetwork = ({ Network }: EndpointRecord) => Network === network.ID;
  const ingress = network.Spec.Ingress === true ? network.ID : undefined;
  const services = new Set<ServiceId>();
  for (const { ServiceID } of view.find('template', 'network', ingress === undefined ? network.ID : INGRESS))
    services.add(ServiceID);
  for (const id of services) {
    const service = view.get('service', id);
    if (service !== undefined) yield* serviceRecords(view, service, ingress).filter(isOnNetwork);
    for (const task of view.tasksOfService(id)) yield* taskRecords(view, task).filter(isOnNetwork);
  }
  for (const task of standaloneAttachments(view, network.ID)) yield* taskRecords(view, task);
}
