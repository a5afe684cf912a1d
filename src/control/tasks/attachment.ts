import type { Instant, Random } from '../../base/index.ts';
import {
  compareStates,
  equalCanonical,
  isClusterWide,
  isTerminal,
  type Network,
  type NetworkId,
  NO_SERVICE,
  type NodeId,
  newId,
  overlaps,
  parsePrefix,
  type Task,
  type TaskId,
} from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { controlError } from '../errors.ts';
import { desire, observe, replaceTask, timestampOf } from './write.ts';

/** A container that somebody starts by hand on a network of the cluster. */
export interface AttachmentRequest {
  readonly nodeId: NodeId;
  readonly network: NetworkId;
  /** Those that it is to have; none: any. */
  readonly addresses: readonly string[];
}

/** Refuses, with Docker's text, a network that is not there for containers started by hand. */
export function refuseUnattachable(network: Network): void {
  const name = network.Spec.Name ?? network.ID;
  if (!isClusterWide(network.Spec) || network.Spec.Attachable !== true)
    throw controlError('network-not-attachable', { name });
}

/** An address that the network does not have can't be waited for. */
function refuseForeign({ Allocated }: Network, address: string): void {
  const wanted = parsePrefix(`${address}/${address.includes(':') ? 128 : 32}`);
  const subnets = (Allocated?.IPAM.Config ?? []).flatMap(
    ({ Subnet = '', IPRange = '' }) => parsePrefix(IPRange || Subnet) ?? [],
  );
  if (wanted === undefined || !subnets.some((subnet) => overlaps(subnet, wanted)))
    throw controlError('address-outside-subnets', { address });
}

/** The task that stands for the container; the allocator gives it its addresses. */
export function attach(
  view: View,
  { nodeId, network: id, addresses }: AttachmentRequest,
  { now, random }: { readonly now: Instant; readonly random: Random },
): { readonly taskId: TaskId; readonly transaction: Transaction } {
  const network = view.get('network', id);
  if (network === undefined) throw controlError('object-not-found', { object: 'network', id });
  refuseUnattachable(network);
  for (const address of addresses) refuseForeign(network, address);
  const at = timestampOf(now);
  const task: Task = {
    ID: newId(random) as TaskId, // a new id is of the kind that it is made for
    Version: { Index: 0 },
    CreatedAt: at,
    UpdatedAt: at,
    ServiceID: NO_SERVICE,
    Slot: 0,
    NodeID: nodeId,
    Status: { Timestamp: at, State: 'new', Message: 'created' },
    DesiredState: 'running',
    Internal: {
      Revision: 0,
      SpecVersion: 0,
      AppliedAt: now,
      Attachment: { Network: id, ContainerID: '', ...(addresses.length > 0 && { Addresses: addresses }) },
    },
  };
  return {
    taskId: task.ID,
    transaction: {
      preconditions: [
        { kind: 'exists', table: 'node', id: nodeId },
        { kind: 'exists', table: 'network', id },
      ],
      changes: [{ kind: 'put', table: 'task', object: task }],
    },
  };
}

/** Which container it is, and what it is called. Nothing where that is known, and for one that is gone, or no attachment. */
export function describe(
  view: View,
  {
    taskId,
    containerId,
    names,
    nameServers: NameServers,
  }: {
    readonly taskId: TaskId;
    readonly containerId: string;
    readonly names: readonly string[];
    readonly nameServers?: readonly string[] | undefined;
  },
  nodeId: NodeId,
): Transaction | undefined {
  const task = view.get('task', taskId);
  const before = task?.Internal.Attachment;
  if (task === undefined || before === undefined || task.NodeID !== nodeId || isTerminal(task.Status.State))
    return undefined;
  const more = NameServers !== undefined && { NameServers };
  const Attachment = { ...before, ContainerID: containerId, Names: names, ...more };
  if (equalCanonical(before, Attachment)) return undefined;
  return replaceTask(task, { ...task, Internal: { ...task.Internal, Attachment } });
}

/** The container has left the network, or never came: its addresses rest, then the task goes. Nothing for one that is gone, or no attachment. */
export function detach(view: View, taskId: TaskId, nodeId: NodeId, now: Instant): Transaction | undefined {
  const task = view.get('task', taskId);
  if (task?.Internal.Attachment === undefined || task.NodeID !== nodeId) return undefined;
  if (isTerminal(task.Status.State) || compareStates(task.DesiredState, 'remove') >= 0) return undefined;
  const ended = observe(task, { State: 'complete', Message: 'detached' }, { now });
  return replaceTask(task, desire(ended, 'remove'));
}
