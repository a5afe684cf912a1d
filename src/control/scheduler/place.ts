import type { Task } from '../../model/index.ts';
import type { Precondition, Transaction, View } from '../../store/index.ts';
import { PENDING_MESSAGE } from '../allocator/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { observe, replaceTask, taskUnchanged } from '../tasks/index.ts';
import { type Decision, MAX_CHANGES_PER_ACT, settled } from '../runtime/worklist.ts';
import type { Assignments } from './assignments.ts';
import type { Books } from './node-set.ts';
import type { Candidate } from './candidate.ts';
import { FewChooser, isFew } from './small-group.ts';
import { explain, hasRoom, isEligible } from './filters.ts';
import type { Group } from './group.ts';
import type { Promised } from './pending-releases.ts';
import { type Request, requestKey } from './request.ts';
import { type Chooser, chooserOf } from './spread.ts';

const PLACED_MESSAGE = 'scheduler assigned task to node';
const CONFIRMED_MESSAGE = 'scheduler confirmed task can run on preassigned node';

/** What an act places with, and where to. */
export interface Placing {
  readonly view: View;
  readonly books: Books;
  readonly promised: Promised;
  readonly assignments: Assignments;
  readonly context: LoopContext;
}

/** Places a group: each task on the best node at its turn; those left over are told why. */
export function placeGroup(placing: Placing, group: Group): Decision {
  const { view, books, promised, assignments, context } = placing;
  const { request } = group;
  const chooser = chooserFor(books, group, context);
  const before = assignments.count;
  const others: Transaction[] = [];
  for (;;) {
    const task = group.first(view, books.holds, books.news);
    if (task === undefined) return others.length === 0 ? settled : { transactions: others };
    const placed = assignments.count - before + others.length;
    if (placed >= MAX_CHANGES_PER_ACT) {
      group.blocked = undefined;
      group.chooser = { chooser, epoch: books.epoch, touched: books.touched.now };
      return { transactions: others, more: true };
    }
    const candidate = chooser.best();
    if (candidate === undefined) {
      group.blocked = blockedNow(books, group, request, placed > 0);
      const { text } = group.blocked;
      const Err = text === '' ? 'no suitable node' : `no suitable node (${text})`;
      return tell(placing, group, { Message: PENDING_MESSAGE, Err }, { transactions: others, placed });
    }
    const conditions = promised.conditions(candidate, request);
    if (request.asks.generic.length === 0 && conditions.length === 0)
      placeOn(placing, task, candidate, request, PLACED_MESSAGE);
    else others.push(assign(placing, task, candidate, request, PLACED_MESSAGE, conditions));
    chooser.placed();
    group.take();
  }
}

/** Confirms a task that came with its node, or says why it has to wait. */
export function confirm(placing: Placing, group: Group): Decision {
  const { view, books, promised } = placing;
  const { request } = group;
  const task = group.first(view, books.holds, books.news);
  if (task === undefined) return settled;
  const candidate = task.NodeID === undefined ? undefined : books.candidate(task.NodeID);
  const { epoch } = books;
  const touched = books.touched.now;
  if (candidate === undefined) {
    group.blocked = { byTasks: false, text: '', epoch, touched };
    return settled;
  }
  if (isEligible(candidate, request) && hasRoom(candidate, request)) {
    group.take();
    const conditions = promised.conditions(candidate, request);
    if (request.asks.generic.length > 0 || conditions.length > 0)
      return { transactions: [assign(placing, task, candidate, request, CONFIRMED_MESSAGE, conditions)] };
    placeOn(placing, task, candidate, request, CONFIRMED_MESSAGE);
    return settled;
  }
  const { text, byTasks } = explain([candidate], request);
  group.blocked = { byTasks, text, epoch, touched };
  return tell(placing, group, { Message: PENDING_MESSAGE, Err: text }, { transactions: [], placed: 0 });
}

/**
 * What chooses for a group. One that was blocked is still blocked on all nodes on which nothing changed, so that room that came free
 * costs no look at the others.
 */
function chooserFor(books: Books, group: Group, context: LoopContext): Chooser {
  const { chooser: known, blocked, request } = group;
  group.chooser = undefined;
  if (known?.epoch === books.epoch && known.touched === books.touched.now) return known.chooser;
  const touched = blocked?.epoch === books.epoch ? books.touched.since(blocked.touched) : undefined;
  if (touched !== undefined && request.asks.spread.length === 0) {
    const changed = touched.filter((candidate) => isEligible(candidate, request));
    return chooserOf(changed, request, requestKey(request), context.now);
  }
  const eligible = books.eligible(request);
  if (isFew(request, group.size, eligible.size)) return new FewChooser(books, request, context.now);
  return chooserOf(eligible.all(), request, requestKey(request), context.now);
}

/** All nodes are walked for the reason, unless the group was blocked before and placed nothing since. */
function blockedNow(books: Books, group: Group, request: Request, hasPlaced: boolean) {
  const { blocked } = group;
  const known = blocked?.epoch === books.epoch && !hasPlaced ? blocked : explain(books.candidates(), request);
  return { byTasks: known.byTasks, text: known.text, epoch: books.epoch, touched: books.touched.now };
}

/** Tells those of a blocked group that do not know it yet why they wait, as many as this act may. */
function tell(
  { view, context }: Placing,
  group: Group,
  status: { readonly Message: string; readonly Err: string },
  { transactions, placed }: { readonly transactions: Transaction[]; readonly placed: number },
): Decision {
  let walked = 0;
  let changes = placed;
  for (const task of group.toTell(view, status.Err)) {
    walked++;
    const told = stayPending(task, status, context);
    transactions.push(...told);
    changes += told.length;
    if (changes >= MAX_CHANGES_PER_ACT) return { transactions, more: true, walked };
  }
  return { transactions, walked };
}

function placeOn(
  { books, assignments }: Placing,
  task: Task,
  candidate: Candidate,
  request: Request,
  message: string,
): void {
  books.place(task.ID, candidate, request);
  assignments.add(message, { taskId: task.ID, revision: task.Internal.Revision, nodeId: candidate.node.ID, task });
}

/** Puts one task on a node on some conditions, with the generic resources that it is given there. */
function assign(
  { books, context }: Placing,
  task: Task,
  candidate: Candidate,
  request: Request,
  message: string,
  conditions: readonly Precondition[],
): Transaction {
  const generic = request.asks.generic.flatMap(({ kind, amount }) => candidate.generic.choose(kind, amount) ?? []);
  books.place(task.ID, candidate, request, generic);
  const assigned: Task = {
    ...observe(task, { State: 'assigned', Message: message }, context),
    NodeID: candidate.node.ID,
    ...(generic.length === 0 ? {} : { GenericResources: generic }),
  };
  return {
    preconditions: [taskUnchanged(task), { kind: 'exists', table: 'node', id: candidate.node.ID }, ...conditions],
    changes: [{ kind: 'put', table: 'task', object: assigned }],
  };
}

function stayPending(task: Task, { Message, Err }: { Message: string; Err: string }, context: LoopContext) {
  if (task.Status.Message === Message && task.Status.Err === Err) return [];
  return [replaceTask(task, observe(task, { State: 'pending', Message, Err }, context))];
}
