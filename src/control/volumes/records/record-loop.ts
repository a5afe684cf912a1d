import {
  hasFeatureLevel,
  LEVEL_0_4,
  type NodeId,
  type Service,
  type ServiceId,
  type Task,
  type VolumeBinding,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import { type SlotKey, slotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import { eachInSteps, type Steps } from '../../runtime/steps.ts';
import { type Decision, earliest, settled, Worklist } from '../../runtime/worklist.ts';
import { adoptStackSites } from './adoption.ts';
import { confirmFirstUse, hasDataForAllReplicas, updateRecordClaims, updateSlotClaims } from './claims.ts';
import { hasRun } from './locate.ts';
import { hasVolumeRecords, RecordWrites, slotOfClaim } from './records.ts';

/** Creates the loop that confirms and releases the claims of volume records, and adopts existing data. It runs before tasks are replaced or deleted. */
export function volumeRecordLoop(): Loop {
  return new RecordLoop();
}

const NAME = 'volume-records';
const ADOPTION_POLL_MS = 100;

class RecordLoop implements Loop {
  readonly name = NAME;
  readonly #services = new Worklist<ServiceId>(NAME);
  /** The services in which a slot has been emptied or has run, which can make the claims of other slots surplus. */
  readonly #scaled = new Worklist<ServiceId>(NAME);
  readonly #removedNodes = new Worklist<NodeId>(NAME);
  readonly #slots = new Worklist<SlotKey>(NAME);
  readonly #records = new Worklist<string>(NAME);
  readonly #stacks = new Worklist<string>(NAME);
  readonly #lists = [this.#services, this.#scaled, this.#removedNodes, this.#slots, this.#records, this.#stacks];
  /** The services that have had recorded mounts. The changes of all other services and their tasks are ignored. */
  readonly #tracked = new Set<ServiceId>();
  /** The bindings of tasks that have run with a new record. They are kept until that is committed, because the task can be deleted first. */
  readonly #firstUses = new Map<string, VolumeBinding>();
  /** Until the cluster has the feature level, the marked services and stacks stay marked. */
  #isEnabled = false;

  start(view: View): Steps {
    for (const state of [...this.#lists, this.#tracked, this.#firstUses]) state.clear();
    this.#isEnabled = hasVolumeRecords(view);
    return this.#scan(view);
  }

  *#scan(view: View) {
    yield* eachInSteps(view.list('template'), ({ ServiceID, Spec }) => {
      if (Spec.ContainerSpec?.Mounts !== undefined) this.#track(ServiceID);
    });
    yield* eachInSteps(view.list('volumeLocation'), ({ ServiceID }) => this.#track(ServiceID));
    yield* eachInSteps(view.list('volumeRecord'), ({ ID }) => this.#records.mark(ID));
    yield* eachInSteps(view.find('stack', 'has', 'volumes'), ({ ID }) => this.#stacks.mark(ID));
  }

  mark({ changes }: Commit): void {
    for (const changed of changes) {
      if (changed.table === 'task') this.#markTask(changed.before, changed.after);
      else if (changed.table === 'service') this.#markService(changed.id as ServiceId, changed.before, changed.after);
      else if (changed.table === 'volumeRecord') this.#markRecord(changed.id, changed.before, changed.after);
      else if (changed.table === 'volumeLocation' && changed.after !== undefined) this.#track(changed.after.ServiceID);
      else if (changed.table === 'stack' && changed.after?.Volumes.length) this.#stacks.mark(changed.id);
      else if (changed.table === 'node' && changed.after === undefined) this.#removedNodes.mark(changed.id as NodeId);
      else if (changed.table === 'cluster')
        this.#isEnabled = hasFeatureLevel({ cluster: () => changed.after }, LEVEL_0_4);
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

    this.#services.decide(context, out, (id) => this.#markSlotsOf(view, id));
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
    this.#stacks.decide(context, out, (id) => {
      const stack = view.get('stack', id);
      if (stack === undefined || stack.Volumes.length === 0) return settled;
      if (staged.count('volumeLocation') > 0) return { transactions: [], recheckAt: context.now + ADOPTION_POLL_MS };
      return write((writes) => adoptStackSites(writes, stack));
    });
    return out;
  }

  nextDeadline() {
    return this.#isEnabled ? earliest(...this.#lists.map((list) => list.nextDeadline())) : undefined;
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
    if (task === undefined || !this.#isEnabled || this.#tracked.size === 0 || !this.#tracked.has(task.ServiceID))
      return;
    if (hasRun(task)) this.#slots.mark(slotKeyOf(task));
    const hasStarted = hasRun(task) && (before === undefined || !hasRun(before));
    if (hasStarted || after === undefined || after.DesiredState === 'remove') this.#scaled.mark(task.ServiceID);
  }

  #noteFirstUses(task: Task): void {
    if (!hasRun(task)) return;
    for (const binding of task.Internal.Volumes ?? []) {
      if (binding.State !== 'new') continue;
      this.#firstUses.set(binding.ID, binding);
      this.#records.mark(binding.ID);
    }
  }

  /** The change may be the revert of a dropped write, so the slots whose claims differ are examined again. */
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
    for (const { Slot } of view.find('volumeLocation', 'service', id))
      this.#slots.mark(slotKey(id, { kind: 'slot', slot: Slot }));
    this.#scaled.mark(id);
    return { transactions: [], scanned: tasks.length };
  }

  #markAll(records: Iterable<VolumeRecord>): Decision {
    for (const { ID } of records) this.#records.mark(ID);
    return settled;
  }
}
