import type { NodeId, Task, TaskId } from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import { Deadlines } from '../runtime/deadlines.ts';
import { type Loop, type LoopContext, MAX_OBJECTS_PER_ACT, type Work } from '../runtime/loop.ts';
import { eachInSteps, type Steps } from '../runtime/steps.ts';
import { isAssigned, isLive, observe, replaceTask } from '../tasks/index.ts';
import { type Decision, earliest, QUARANTINE_MS, settled } from '../runtime/worklist.ts';
import { Assignments } from './assignments.ts';
import { Books, type Entry, isAsEntered, type News } from './node-set.ts';
import { Group } from './group.ts';
import { confirm, type Placing, placeGroup } from './place.ts';
import { Promised } from './pending-releases.ts';
import type { Request } from './request.ts';
import { Turns } from './group-queue.ts';

/**
 * Puts pending tasks on nodes. Tasks of one spec are one group; a group that found no room waits until a node changes, or, when
 * room was what it lacked, until some task gives up what it holds. A task costs log(nodes); a large group, or a new kind of request,
 * one walk over the nodes.
 */
export function scheduleLoop(): Loop {
  return new Scheduler();
}

class Scheduler implements Loop {
  readonly name = 'schedule';
  readonly #books = new Books();
  readonly #turns = new Turns('schedule');
  readonly #promised = new Promised();
  /** Tasks that came with their node; groups of those that may go anywhere stand in the account of their service. */
  readonly #confirmed = new Map<TaskId, Group>();
  /** Groups that found no room. */
  readonly #blocked = new Set<Group>();
  /** Of the group that came last, or got room last. */
  #lastOrder = 0;
  readonly #nodes = new Set<NodeId>();
  /** What could not be read is left out of the account until then. */
  readonly #restingNodes = new Deadlines<NodeId>();
  readonly #restingTasks = new Deadlines<TaskId>();
  readonly #tasks = new Set<TaskId>();

  start(view: View): Steps {
    this.#turns.clear();
    this.#confirmed.clear();
    this.#blocked.clear();
    this.#restingNodes.clear();
    this.#restingTasks.clear();
    this.#tasks.clear();
    this.#nodes.clear();
    this.#books.start();
    return this.#begin(view);
  }

  mark(commit: { readonly changes: readonly Changed[] }): void {
    for (const changed of commit.changes) {
      if (changed.table === 'node') this.#nodes.add(changed.id as NodeId);
      if (changed.table === 'task') this.#markTask(changed.id as TaskId, changed.after);
      if (changed.table === 'template') {
        const template = changed.after ?? changed.before;
        if (template !== undefined) this.#books.services.forget(template.ServiceID);
      }
    }
  }

  act(view: View, context: LoopContext): readonly Transaction[] {
    const out: Transaction[] = [];
    const work = context.work ?? { objectsLeft: MAX_OBJECTS_PER_ACT };
    const news: News = { nodes: false, room: false };
    this.#promised.clear();
    for (const id of this.#restingNodes.takeDue(context.now)) this.#nodes.add(id);
    for (const id of this.#restingTasks.takeDue(context.now)) this.#tasks.add(id);
    out.push(...this.#readChanged(view, context, news, work));
    // Nothing is placed on an account that is not whole, nor is a node given what it says.
    if (this.#hasUnread()) {
      this.#retry(news);
      return out;
    }
    this.#readNodes(view, context, news);
    this.#retry(news);
    const assignments = new Assignments();
    const placing = { view, books: this.#books, promised: this.#promised, assignments, context };
    this.#turns.decide(context, out, assignments, (group) => this.#place(placing, group));
    out.push(...assignments.transactions(context.now));
    return out;
  }

  nextDeadline() {
    const unread = this.#hasUnread() || this.#nodes.size > 0 ? Number.NEGATIVE_INFINITY : undefined;
    return earliest(unread, this.#turns.nextDeadline(), this.#restingNodes.next(), this.#restingTasks.next());
  }

  #hasUnread(): boolean {
    return this.#tasks.size > 0;
  }

  /** Most changes of tasks that are placed or run change nothing here. */
  #markTask(id: TaskId, task: Task | undefined): void {
    if (task !== undefined && this.#books.isUpToDate(task) && !this.#tasks.has(id)) return;
    this.#tasks.add(id);
    this.#books.news++;
  }

  /** Once a leadership: the whole account is made anew. What changed meanwhile is left to those that changed. */
  *#begin(view: View) {
    yield* eachInSteps(view.list('node'), (node) => this.#books.addNode(node));
    yield* eachInSteps(view.list('task'), (task) => {
      // Asking for an id reads the text, which is one more thing that is far away.
      if (this.#tasks.size > 0 && this.#tasks.has(task.ID)) return;
      try {
        this.#books.addTask(view, task);
        this.#enqueue(view, task, false);
      } catch {
        // Read once more in the first act, where what throws is reported.
        this.#tasks.add(task.ID);
      }
      // Closed with what changed, once all were read.
      if (!isAssigned(task) && task.DesiredState === 'shutdown') this.#tasks.add(task.ID);
    });
  }

  #readChanged(view: View, context: LoopContext, news: News, work: Work): readonly Transaction[] {
    const closed: Transaction[] = [];
    for (const id of this.#tasks) {
      if (work.objectsLeft-- <= 0) break;
      this.#tasks.delete(id);
      if (this.#restingTasks.has(id)) continue;
      try {
        const task = this.#readTask(view, id, context, news);
        if (task !== undefined && !isAssigned(task) && task.DesiredState === 'shutdown')
          closed.push(close(task, context));
      } catch (error) {
        this.#rest(this.#restingTasks, id, error, context);
      }
    }
    return closed;
  }

  #readTask(view: View, id: TaskId, context: LoopContext, news: News): Task | undefined {
    const task = view.get('task', id);
    const hadPlace = this.#books.holds(id);
    const gave = this.#books.readTask(view, task, id, context.now, news);
    if (gave !== undefined || task === undefined || !isLive(task)) this.#notePromised(view, task, id, gave, context);
    if (task !== undefined) this.#enqueue(view, task, !hadPlace);
    return task;
  }

  /** `gave`: what the account had of the task until now, where it is less now. */
  #notePromised(view: View, task: Task | undefined, id: TaskId, gave: Entry | undefined, context: LoopContext): void {
    const committed = context.committed?.get('task', id);
    if (committed === undefined || committed === task) return;
    const held = gave !== undefined && isAsEntered(gave, committed) ? gave : this.#books.owedBy(view, committed);
    if (held !== undefined) this.#promised.note(held, committed, !this.#books.holds(id));
  }

  #readNodes(view: View, context: LoopContext, news: News): void {
    for (const id of this.#nodes) {
      if (this.#restingNodes.has(id)) continue;
      try {
        this.#books.readNode(view, id, news);
      } catch (error) {
        this.#rest(this.#restingNodes, id, error, context);
      }
    }
    this.#nodes.clear();
  }

  /** A bug that one object shows keeps no other from its place. */
  #rest<K extends string>(resting: Deadlines<K>, key: K, error: unknown, context: LoopContext): void {
    const until = context.now + QUARANTINE_MS;
    resting.set(key, until);
    context.quarantined?.({ loop: this.name, key, error, until });
  }

  /** `mayWait`: the task may stand in its group already. */
  #enqueue(view: View, task: Task, mayWait: boolean): void {
    if (task.Status.State !== 'pending' || !isLive(task)) return;
    const request = this.#books.services.requestOf(view, task);
    if (request === undefined) return;
    const group = this.#groupOf(task, request);
    if (group.add(task, mayWait, this.#books.news)) this.#turns.mark(group);
  }

  #groupOf(task: Task, request: Request): Group {
    const isFree = task.NodeID === undefined;
    const known = isFree ? request.service.groupOf(request.specVersion) : this.#confirmed.get(task.ID);
    if (known !== undefined) return known;
    const group = new Group(request, ++this.#lastOrder, isFree ? undefined : task.ID);
    if (isFree) request.service.add(group);
    else this.#confirmed.set(task.ID, group);
    return group;
  }

  /** Those that waited longest come first. */
  #retry(news: News): void {
    if (!news.nodes && !news.room) return;
    const waiting = [...this.#blocked].sort((a, b) => a.order - b.order);
    for (const group of waiting)
      if (group.blocked !== undefined && (news.nodes || group.blocked.byTasks)) this.#turns.mark(group);
  }

  /** A task that is placed leaves its group; one whose place is not committed comes back by its change. */
  #place(placing: Placing, group: Group): Decision {
    const { view, books } = placing;
    const first = group.first(view, books.holds, books.news);
    if (first === undefined) {
      this.#drop(group);
      return settled;
    }
    const waiting = group.size;
    const decision = group.only === undefined ? placeGroup(placing, group) : confirm(placing, group);
    if (group.size === 0) {
      this.#drop(group);
      return decision;
    }
    // A group that got room goes behind the others, so that the next room is theirs.
    if (group.size < waiting) group.order = ++this.#lastOrder;
    if (group.blocked === undefined) this.#blocked.delete(group);
    else this.#blocked.add(group);
    return decision;
  }

  #drop(group: Group): void {
    this.#blocked.delete(group);
    if (group.only !== undefined) {
      this.#confirmed.delete(group.only);
      return;
    }
    group.request.service.drop(group);
    this.#books.services.release(group.request.service);
  }
}

/** A task that was given up before it came to a node: nobody else will ever report its end. */
function close(task: Task, context: LoopContext): Transaction {
  return replaceTask(
    task,
    observe(task, { State: 'shutdown', Message: 'shutdown before it was placed on a node' }, context),
  );
}
