import { equalCanonical, type TaskId, type TaskTemplate } from '../../model/index.ts';
import type { AssignedTask, Assignments, Fence } from '../../rpc/index.ts';

/** What the agent was told to run, as of one fence. */
export interface Held {
  readonly fence: Fence | undefined;
  readonly tasks: ReadonlyMap<TaskId, AssignedTask>;
  readonly templates: ReadonlyMap<string, TaskTemplate>;
  /** A complete set of which not all parts have come yet: the next part's number, and the tasks that came. */
  readonly arriving:
    | { readonly fence: Fence; readonly nextPart: number; readonly tasks: ReadonlySet<TaskId> }
    | undefined;
}

/** What is to be done with assignments that arrived. */
export type Reconciled =
  | {
      readonly kind: 'apply';
      /** No longer held after this. */
      readonly removed: readonly TaskId[];
      /** Nothing more belongs to it: the fence is reached. */
      readonly isLast: boolean;
    }
  /** Obeyed before; only the acknowledgement may have been lost. */
  | { readonly kind: 'duplicate' }
  /** Older than what was obeyed: nothing is stopped on its account. */
  | { readonly kind: 'stale' }
  /** An increment on a set that the agent does not hold, or a part without those before it. */
  | { readonly kind: 'needComplete' };

/** The key of a template, as the store has it and `removedTemplates` names it. */
export function templateKey({
  ServiceID,
  SpecVersion,
}: {
  readonly ServiceID: string;
  readonly SpecVersion: number;
}): string {
  return `${ServiceID}.${SpecVersion}`;
}

/** Negative when `a` is the older place in the cluster's history: epoch first, then term, then index. */
export function compareFences(a: Fence, b: Fence): number {
  return a.epoch - b.epoch || a.term - b.term || a.index - b.index;
}

/**
 * Decides about assignments. A complete set at the fence that is held is obeyed again: it may mend what an increment got wrong. Of
 * one in parts the tasks are obeyed as they come; what it does not name goes with the last part.
 */
export function reconcile(held: Held, incoming: Assignments): Reconciled {
  const age = held.fence === undefined ? 1 : compareFences(incoming.fence, held.fence);
  if (age < 0) return { kind: 'stale' };
  if (incoming.kind === 'complete') return reconcileComplete(held, incoming);
  const { appliesTo } = incoming;
  // A part of a large change leaves the fence where it is until the last one; obeying a part twice changes nothing.
  const isPart = appliesTo !== undefined && compareFences(appliesTo, incoming.fence) === 0;
  if (age === 0 && !isPart) return { kind: 'duplicate' };
  const fits = held.fence !== undefined && appliesTo !== undefined && compareFences(appliesTo, held.fence) === 0;
  if (!fits || !hasTemplates(held, incoming)) return { kind: 'needComplete' };
  return { kind: 'apply', removed: incoming.removedTasks, isLast: !isPart };
}

function reconcileComplete({ arriving, tasks }: Held, { fence, part, tasks: named }: Assignments): Reconciled {
  const number = part?.number ?? 1;
  const isNext = arriving?.nextPart === number && compareFences(arriving.fence, fence) === 0;
  // The first one begins anew, whatever had come of another set.
  if (number !== 1 && !isNext) return { kind: 'needComplete' };
  if (part?.isLast === false) return { kind: 'apply', removed: [], isLast: false };
  const earlier = number === 1 ? undefined : arriving?.tasks;
  const last = new Set(named.map(({ ID }) => ID));
  const removed = [...tasks.keys()].filter((id) => !last.has(id) && earlier?.has(id) !== true);
  return { kind: 'apply', removed, isLast: true };
}

/** Whether a task that is held comes as one that was just placed, with other addresses or devices. */
export function isPlacedAnew(held: AssignedTask, told: AssignedTask): boolean {
  const given = ({ NetworksAttachments = [], GenericResources = [] }: AssignedTask) => [
    NetworksAttachments,
    GenericResources,
  ];
  return (
    told.Status.State === 'assigned' &&
    told.DesiredState !== 'shutdown' &&
    told.DesiredState !== 'remove' &&
    !equalCanonical(given(held), given(told))
  );
}

/** Whether the template of each task comes with it, or is held and stays. */
function hasTemplates(held: Held, { tasks, templates, removedTemplates }: Assignments): boolean {
  const sent = new Set(templates.map(templateKey));
  const withdrawn = new Set(removedTemplates);
  return tasks.map(templateKey).every((key) => sent.has(key) || (held.templates.has(key) && !withdrawn.has(key)));
}
