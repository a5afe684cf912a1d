import type { Instant, Random } from '../../../base/index.ts';
import {
  clockOffsetMs,
  compareStates,
  equalCanonical,
  hasComposeStartup,
  isClusterWide,
  isTerminal,
  mountsApiSocket,
  type Network,
  type NetworkId,
  NO_SERVICE,
  type NodeId,
  newId,
  overlaps,
  parsePrefix,
  STACK_LABEL,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { replaceTask, timestampOf, withDesiredState, withObservedStatus } from './write.ts';

/** A request to attach a standalone container to a swarm network. */
export interface AttachmentRequest {
  readonly nodeId: NodeId;
  readonly network: NetworkId;
  /** The requested IP addresses. If the list is empty, the allocator picks them. */
  readonly addresses: readonly string[];
  /** The stack whose image the container builds. It can join the networks of that stack. Only a manager's own engine sets this. */
  readonly buildOf?: string | undefined;
}

/**
 * Throws Docker's error if standalone containers may not attach to the network.
 *
 * @param nodeId The container's node. Without it, the network must be attachable from some node.
 * @param buildOf See `AttachmentRequest`.
 */
export function requireAttachable(view: View, network: Network, nodeId?: NodeId, buildOf?: string): void {
  const name = network.Spec.Name ?? network.ID;
  const isOwnBuild = buildOf !== undefined && network.Spec.Labels?.[STACK_LABEL] === buildOf;
  const isAttachable = network.Spec.Attachable === true || isOwnBuild || hasSocketUser(view, network, nodeId);
  if (!isClusterWide(network.Spec) || !isAttachable) throw controlError('network-not-attachable', { name });
}

/**
 * Under Compose, a service with the API socket can start containers on its networks. Its node is on those networks already, so
 * that gives the node nothing new. The network of another stack keeps its own setting.
 */
function hasSocketUser(view: View, network: Network, nodeId: NodeId | undefined): boolean {
  const stack = network.Spec.Labels?.[STACK_LABEL];
  if (stack === undefined) return false;
  return [...view.find('service', 'network', network.ID)]
    .filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack && hasComposeStartup(Spec) && mountsApiSocket(Spec))
    .flatMap(({ ID }) => [...view.tasksOfService(ID)])
    .some((task) => !isTerminal(task.Status.State) && (nodeId === undefined || task.NodeID === nodeId));
}

/** Rejects an address outside the network's subnets, because the task would wait for it forever. */
function requireAddressInSubnets({ Allocated }: Network, address: string): void {
  const requested = parsePrefix(`${address}/${address.includes(':') ? 128 : 32}`);
  const subnets = (Allocated?.IPAM.Config ?? []).flatMap(
    ({ Subnet = '', IPRange = '' }) => parsePrefix(IPRange || Subnet) ?? [],
  );
  if (requested === undefined || !subnets.some((subnet) => overlaps(subnet, requested)))
    throw controlError('address-outside-subnets', { address });
}

/** Creates the attachment task that represents a standalone container. The allocator assigns its addresses later. */
export function attach(
  view: View,
  { nodeId, network: id, addresses, buildOf }: AttachmentRequest,
  { now, random }: { readonly now: Instant; readonly random: Random },
): { readonly taskId: TaskId; readonly transaction: Transaction } {
  const network = view.get('network', id);
  if (network === undefined) throw controlError('object-not-found', { object: 'network', id });
  requireAttachable(view, network, nodeId, buildOf);
  for (const address of addresses) requireAddressInSubnets(network, address);
  const timestamp = timestampOf({ now, clockOffsetMs: clockOffsetMs(view) });
  const task: Task = {
    ID: newId(random) as TaskId,
    Version: { Index: 0 },
    CreatedAt: timestamp,
    UpdatedAt: timestamp,
    ServiceID: NO_SERVICE,
    Slot: 0,
    NodeID: nodeId,
    Status: { Timestamp: timestamp, State: 'new', Message: 'created' },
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

/**
 * Records the container's ID, DNS names and name servers on its attachment task.
 *
 * @returns `undefined` if nothing changed, or if the task is not an active attachment on this node.
 */
export function describeAttachment(
  view: View,
  {
    taskId,
    containerId,
    names,
    nameServers,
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
  const nameServersField = nameServers !== undefined && { NameServers: nameServers };
  const Attachment = { ...before, ContainerID: containerId, Names: names, ...nameServersField };
  if (equalCanonical(before, Attachment)) return undefined;
  return replaceTask(task, { ...task, Internal: { ...task.Internal, Attachment } });
}

/**
 * Ends the attachment task of a container that left the network or never started. The task is deleted after the
 * cooldown of its addresses.
 *
 * @returns `undefined` if the task is not an active attachment on this node.
 */
export function detach(view: View, taskId: TaskId, nodeId: NodeId, now: Instant): Transaction | undefined {
  const task = view.get('task', taskId);
  if (task?.Internal.Attachment === undefined || task.NodeID !== nodeId) return undefined;
  if (isTerminal(task.Status.State) || compareStates(task.DesiredState, 'remove') >= 0) return undefined;
  const completed = withObservedStatus(
    task,
    { State: 'complete', Message: 'detached' },
    { now, clockOffsetMs: clockOffsetMs(view) },
  );
  return replaceTask(task, withDesiredState(completed, 'remove'));
}
