import type { ExpectedVolume, NodeId, Service, ServiceId, Task, VolumeRecord } from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import { type SlotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import { eachInSteps, type Steps } from '../../runtime/steps.ts';
import { type Decision, earliest, settled, Worklist } from '../../runtime/worklist.ts';
import { adoptWithoutTask } from './adoption.ts';
import { confirmFirstUse, hasDataForAllReplicas, updateRecordClaims, updateSlotClaims } from './claims.ts';
import { hasRun } from './locate.ts';
import { RecordWrites, slotOfClaim } from './records.ts';

/**
 * Creates the loop that confirms and releases the claims of volume records, and adopts existing data. It runs before
 * tasks are replaced or deleted.
 */
export function volumeRecordLoop(): Loop {
  return new RecordLoop();
}

const NAME = 'volume-records';

class RecordLoop implements Loop {
  readonly name = NAME;
  readonly #services = new Worklist<ServiceId>(NAME);
  /** The services in which a slot has been emptied or has run, which can make the claims of other slots surplus. */
  readonly #scaled = new Worklist<ServiceId>(NAME);
  readonly #removedNodes = new Worklist<NodeId>(NAME);
  readonly #slots = new Worklist<SlotKey>(NAME);
  readonly #records = new Worklist<string>(NAME);
  readonly #lists = [this.#services, this.#scaled, this.#removedNodes, this.#slots, this.#records];
  /**
   * The services that have mounted a volume or host path that gets a record. Changes of all other services and their
   * tasks are ignored.
   */
  readonly #tracked = new Set<ServiceId>();
  /**
   * The volumes whose records are still `new` although a task has run with them. Each stays here until the update of
   * its record has committed, because the task can be deleted first.
   */
  readonly #firstUses = new Map<string, ExpectedVolume>();

  start(view: View): Steps {
    for (const state of [...this.#lists, this.#tracked, this.#firstUses]) state.clear();
    return this.#scan(view);
  }

  *#scan(view: View) {
    yield* eachInSteps(view.list('template'), ({ ServiceID, Spec }) => {
      if (Spec.ContainerSpec?.Mounts !== undefined) this.#track(ServiceID);
    });
    yield* eachInSteps(view.list('volumeRecord'), ({ ID }) => this.#records.mark(ID));
  }

  mark({ changes }: Commit): void {
    for (const changed of changes) {
      if (changed.table === 'task') this.#markTask(changed.before, changed.after);
      else if (changed.table === 'service') this.#markService(changed.id as ServiceId, changed.before, changed.after);
      else if (changed.table === 'volumeRecord') this.#markRecord(changed.id, changed.before, changed.after);
      else if (changed.table === 'node' && changed.after === undefined) this.#removedNodes.mark(changed.id as NodeId);
    }
  }

  reconcile(view: View, context: LoopContext): readonly Transaction[] {
    if (this.nextDeadline() === undefined) return [];
    const out: Transaction[] = [];
    // Several slots can share a record, so each decision must see the earlier ones.
    const staged = new StagedView(view);
    const write = (decide: (writes: RecordWrites) => void): Decision => {
      const writes = new RecordWrites(staged, context);
      decide(writes);
      const transactions = writes.transactions();
      return transactions.every((transaction) => staged.add(transaction))
        ? { transactions }
        : { transactions: [], more: true };
    };
    const complete = new Map<Service, boolean>();
    const hasAllData = (service: Service) => {
      if (!complete.has(service)) complete.set(service, hasDataForAllReplicas(staged, service));
      return complete.get(service) === true;
    };

    this.#services.decide(context, out, (id) => {
      const marked = this.#markSlotsOf(view, id);
      const idle = marked.scanned === 0 ? view.get('service', id) : undefined;
      return idle === undefined ? marked : write((writes) => adoptWithoutTask(writes, idle));
    });
    this.#slots.decide(context, out, (key) => write((writes) => updateSlotClaims(writes, key)));
    this.#scaled.decide(context, out, (id) => this.#markAll(staged.find('volumeRecord', 'service', id)));
    this.#removedNodes.decide(context, out, (id) => this.#markAll(view.find('volumeRecord', 'node', id)));
    this.#records.decide(context, out, (id) =>
      write((writes) => {
        if (view.get('volumeRecord', id)?.State !== 'new') this.#firstUses.delete(id);
        const firstUse = this.#firstUses.get(id);
        if (firstUse !== undefined) confirmFirstUse(writes, firstUse);
        const record = writes.view.get('volumeRecord', id);
        if (record !== undefined) updateRecordClaims(writes, record, hasAllData);
      }),
    );
    return out;
  }

  nextDeadline() {
    return earliest(...this.#lists.map((list) => list.nextDeadline()));
  }

  #track(id: ServiceId): void {
    this.#tracked.add(id);
    this.#services.mark(id);
  }

  #markService(id: ServiceId, before: Service | undefined, after: Service | undefined): void {
    if (before?.Spec === after?.Spec) return;
    const hasMounts = (service?: Service) => service?.Spec.TaskTemplate?.ContainerSpec?.Mounts !== undefined;
    if (hasMounts(before) || hasMounts(after)) this.#track(id);
    if (after === undefined) this.#tracked.delete(id);
  }

  #markTask(before: Task | undefined, after: Task | undefined): void {
    if (after?.Internal.Volumes !== undefined) this.#noteFirstUses(after);
    const task = after ?? before;
    if (task === undefined || this.#tracked.size === 0 || !this.#tracked.has(task.ServiceID)) return;
    if (hasRun(task)) this.#slots.mark(slotKeyOf(task));
    const hasStarted = hasRun(task) && (before === undefined || !hasRun(before));
    if (hasStarted || after === undefined || after.DesiredState === 'remove') this.#scaled.mark(task.ServiceID);
  }

  #noteFirstUses(task: Task): void {
    if (!hasRun(task)) return;
    for (const expectedVolume of task.Internal.Volumes ?? []) {
      if (expectedVolume.State !== 'new') continue;
      this.#firstUses.set(expectedVolume.ID, expectedVolume);
      this.#records.mark(expectedVolume.ID);
    }
  }

  /**
   * Queues the work for a changed record. The change may undo a write of this loop that failed to commit, so the slots
   * whose claims differ are examined again.
   */
  #markRecord(id: string, before: VolumeRecord | undefined, after: VolumeRecord | undefined): void {
    this.#records.mark(id);
    const record = after ?? before;
    if (record === undefined) return;
    for (const claim of new Set(before?.Claims).symmetricDifference(new Set(after?.Claims)))
      this.#slots.mark(slotOfClaim(record, claim));
  }

  #markSlotsOf(view: View, id: ServiceId): Decision {
    const tasks = [...view.tasksOfService(id)];
    for (const task of tasks.filter(hasRun)) {
      this.#slots.mark(slotKeyOf(task));
      this.#noteFirstUses(task);
    }
    this.#scaled.mark(id);
    return { transactions: [], scanned: tasks.length };
  }

  #markAll(records: Iterable<VolumeRecord>): Decision {
    for (const { ID } of records) this.#records.mark(ID);
    return settled;
  }
}
