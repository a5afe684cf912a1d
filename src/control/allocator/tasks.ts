import {
  isPredefinedNetwork,
  type NetworkAttachment,
  type NetworkId,
  type Task,
  type TaskAttachment,
  type TaskTemplate,
  usesIngress,
} from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { observe, replaceTask } from '../tasks/index.ts';
import { bequeath, type Inheritance } from './address-reuse.ts';
import type { AddressBooks } from './address-state.ts';
import { WAITING_MESSAGE, whyNoAddress, whyNotAllocated } from './messages.ts';
import type { NodeReserve } from './node-reserve.ts';

/** Message of a task that has all it needs, as Swarm's. */
export const PENDING_MESSAGE = 'pending task scheduling';

const attached = { State: 'running', Message: 'attached' } as const;

/** What a task lacks, and whose change may bring it. */
export interface Lack {
  readonly reason: string;
  /** A network's id, a service's, or `ingress`. */
  readonly key: string;
}

interface Stock {
  readonly addresses: AddressBooks;
  readonly ingress: NetworkId | undefined;
  readonly reserve: NodeReserve;
}

/** Addresses for a task in all its networks, or the first lack. Nothing is taken when something lacks. */
export function attachTask(
  view: View,
  task: Task,
  { addresses, ingress, reserve }: Stock,
  inherited: readonly string[],
): { readonly attachments: readonly NetworkAttachment[] } | Lack {
  const { Attachment } = task.Internal;
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const needs = Attachment === undefined ? template && needsOf(template) : needsOfAttachment(Attachment);
  if (needs === undefined || needs.isNothing) return { attachments: [] };
  if (needs.ingress && ingress === undefined) return { reason: 'there is no ingress network', key: 'ingress' };
  const networks = needs.ingress && ingress !== undefined ? [ingress, ...needs.networks] : needs.networks;
  const missing = networks.find((id) => !addresses.isAllocated(id));
  if (missing !== undefined) return { reason: whyNotAllocated(view, missing), key: missing };
  const attachments: NetworkAttachment[] = [];
  for (const id of networks) {
    // Who had an address takes none of those that are free.
    const isKept = inherited.length === 0 && !reserve.allows(view, id, addresses.freeIn(id), task.NodeID);
    const given = isKept ? undefined : addresses.take(id, Attachment?.Addresses, inherited);
    if (given === undefined) {
      addresses.untake(attachments);
      return { reason: whyNoAddress(view, id), key: Attachment?.Addresses === undefined ? id : keyOfChosen(id) };
    }
    // The very id that the store holds: a million tasks share it.
    attachments.push({ Network: view.get('network', id)?.ID ?? id, Addresses: given });
  }
  return { attachments };
}

/** By which tasks wait that want one address of a network and no other: any that is given back may be theirs. */
export function keyOfChosen(network: string): string {
  return `${network} chosen`;
}

/** The task with all it needs: it can be placed. */
export function pending(
  task: Task,
  attachments: readonly NetworkAttachment[],
  inheritance: Inheritance,
  context: LoopContext,
): Transaction {
  // A container that was started by hand is where it is, and waits for nothing but its address.
  const isThere = task.Internal.Attachment !== undefined;
  const status = isThere ? attached : ({ State: 'pending', Message: PENDING_MESSAGE } as const);
  const ready = observe(task, status, context);
  const given = replaceTask(task, attachments.length === 0 ? ready : { ...ready, NetworksAttachments: attachments });
  if (inheritance.from.length === 0) return given;
  const { preconditions, changes } = bequeath(inheritance);
  return {
    preconditions: [...preconditions, ...given.preconditions],
    changes: [...changes, ...given.changes],
  };
}

/** Says on the task what it waits for, unless it says so already. */
export function waiting(task: Task, reason: string, context: LoopContext): readonly Transaction[] {
  if (task.Status.Message === WAITING_MESSAGE && task.Status.Err === reason) return [];
  return [replaceTask(task, observe(task, { State: 'new', Message: WAITING_MESSAGE, Err: reason }, context))];
}

/** In which networks a task of a template has addresses. Made once a template. */
export interface TaskNeeds {
  readonly networks: readonly NetworkId[];
  /** Also in the network of published ports. */
  readonly ingress: boolean;
  /** Whether anything of the cluster is needed at all, be it only a host port. */
  readonly isNothing: boolean;
}

const known = new WeakMap<TaskTemplate, TaskNeeds>();

function needsOf(template: TaskTemplate): TaskNeeds {
  const before = known.get(template);
  if (before !== undefined) return before;
  const targets = (template.Spec.Networks ?? []).flatMap(({ Target = '' }) =>
    isPredefinedNetwork(Target) ? [] : [Target],
  );
  const ingress = usesIngress(template);
  // A target was resolved to the network's id when the spec was accepted.
  const networks = [...new Set(targets)] as readonly string[] as readonly NetworkId[];
  const needs: TaskNeeds = { networks, ingress, isNothing: networks.length === 0 && !ingress };
  known.set(template, needs);
  return needs;
}

function needsOfAttachment({ Network }: TaskAttachment): TaskNeeds {
  return { networks: [Network], ingress: false, isNothing: false };
}
