import {
  isPredefinedNetwork,
  joinsIngress,
  type NetworkAttachment,
  type NetworkId,
  type Task,
  type TaskAttachment,
  type TaskTemplate,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { PENDING_MESSAGE, replaceTask, withObservedStatus } from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type AddressReuse, transferAddresses } from './address-reuse.ts';
import type { AddressState } from './address-state.ts';
import { networkExhaustedReason, networkUnallocatedReason, WAITING_MESSAGE } from './messages.ts';
import type { NodeReserve } from './node-reserve.ts';
import { type UnassignedLimit, versionKey } from './unassigned-limit.ts';

const attached = { State: 'running', Message: 'attached' } as const;

/** The reason why a task cannot be allocated, and the object that it waits for. */
export interface Blocker {
  readonly reason: string;
  /** The wait key: a network ID, a service ID, a `versionKey`, or `ingress`. */
  readonly key: string;
}

interface TaskAllocationState {
  readonly addresses: AddressState;
  readonly ingress: NetworkId | undefined;
  readonly reserve: NodeReserve;
  readonly unassigned: UnassignedLimit;
}

/** Allocates a task's addresses in all its networks, or allocates nothing and returns the first blocker. */
export function attachTask(
  view: View,
  task: Task,
  { addresses, ingress, reserve, unassigned }: TaskAllocationState,
  reusable: readonly string[],
): { readonly attachments: readonly NetworkAttachment[] } | Blocker {
  const { Attachment } = task.Internal;
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const needs = Attachment === undefined ? template && templateNeeds(template) : attachmentNeeds(Attachment);
  if (needs === undefined || needs.isEmpty) return { attachments: [] };
  if (needs.ingress && ingress === undefined) return { reason: 'there is no ingress network', key: 'ingress' };
  const networks = needs.ingress && ingress !== undefined ? [ingress, ...needs.networks] : needs.networks;
  const missing = networks.find((id) => !addresses.isAllocated(id));
  if (missing !== undefined) return { reason: networkUnallocatedReason(view, missing), key: missing };
  const isLimited = (id: NetworkId) => !unassigned.allows(view, task, id, addresses.freeCount(id));
  if (reusable.length === 0 && networks.some(isLimited))
    return { reason: 'earlier tasks of this service must get a node first', key: versionKey(task) };
  const attachments: NetworkAttachment[] = [];
  for (const id of networks) {
    // Reusing an address does not consume a free one, so the node reserve does not apply.
    const isReserved = reusable.length === 0 && !reserve.allows(view, id, addresses.freeCount(id), task.NodeID);
    const allocated = isReserved ? undefined : addresses.allocate(id, Attachment?.Addresses, reusable);
    if (allocated === undefined) {
      addresses.deallocate(attachments);
      return {
        reason: networkExhaustedReason(view, id),
        key: Attachment?.Addresses === undefined ? id : staticAddressKey(id),
      };
    }
    // Reuse the store's ID string, so that a million tasks can share it.
    attachments.push({ Network: view.get('network', id)?.ID ?? id, Addresses: allocated });
  }
  return { attachments };
}

/** Returns the wait key for tasks that request a specific address. Any released address may be the one they need. */
export function staticAddressKey(network: string): string {
  return `${network} static`;
}

/** Returns the transaction that stores a task's addresses and makes it ready for scheduling. */
export function markAllocated(
  task: Task,
  attachments: readonly NetworkAttachment[],
  reuse: AddressReuse,
  context: LoopContext,
): Transaction {
  // A standalone container is already on its node and only needs its address.
  const isStandalone = task.Internal.Attachment !== undefined;
  const status = isStandalone ? attached : ({ State: 'pending', Message: PENDING_MESSAGE } as const);
  const ready = withObservedStatus(task, status, context);
  const allocated = replaceTask(
    task,
    attachments.length === 0 ? ready : { ...ready, NetworksAttachments: attachments },
  );
  if (reuse.from.length === 0) return allocated;
  const { preconditions, changes } = transferAddresses(reuse);
  return {
    preconditions: [...preconditions, ...allocated.preconditions],
    changes: [...changes, ...allocated.changes],
  };
}

/** Records in a task's status why it is waiting, unless the status already has that reason. */
export function markWaiting(task: Task, reason: string, context: LoopContext): readonly Transaction[] {
  if (task.Status.Reason === 'allocation-pending' && task.Status.Err === reason) return [];
  const status = { State: 'new', Message: WAITING_MESSAGE, Reason: 'allocation-pending', Err: reason } as const;
  return [replaceTask(task, withObservedStatus(task, status, context))];
}

/** The networks in which the tasks of a template need addresses. Computed once per template. */
export interface TaskNeeds {
  readonly networks: readonly NetworkId[];
  /** Whether the tasks also need an address in the ingress network. */
  readonly ingress: boolean;
  /** Whether the tasks need no addresses at all. */
  readonly isEmpty: boolean;
}

const needsCache = new WeakMap<TaskTemplate, TaskNeeds>();

function templateNeeds(template: TaskTemplate): TaskNeeds {
  const cached = needsCache.get(template);
  if (cached !== undefined) return cached;
  const targets = (template.Spec.Networks ?? []).flatMap(({ Target = '' }) =>
    isPredefinedNetwork(Target) ? [] : [Target],
  );
  const ingress = joinsIngress(template, template.ServiceLabels);
  // The API resolved each target to a network ID when it accepted the spec.
  const networks = [...new Set(targets)] as readonly string[] as readonly NetworkId[];
  const needs: TaskNeeds = { networks, ingress, isEmpty: networks.length === 0 && !ingress };
  needsCache.set(template, needs);
  return needs;
}

function attachmentNeeds({ Network }: TaskAttachment): TaskNeeds {
  return { networks: [Network], ingress: false, isEmpty: false };
}
