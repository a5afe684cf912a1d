import {
  type EndpointRecord,
  endpointRecordKey,
  equalCanonical,
  type NetworkId,
  type TaskId,
  type TaskTemplate,
} from '../../model/index.ts';
import {
  type AssignedTask,
  type Assignments,
  digestRecords,
  type Fence,
  isSameAssignment,
  MAX_RECORD_DIGESTS,
  type RecordDigest,
} from '../../rpc/index.ts';
import type { DirtyTracker } from '../state/dirty-tracker.ts';
import type { AgentRecord } from '../state/state.ts';
import { type AppliedAssignments, compareFences, type ReconcileResult, reconcile, templateKey } from './reconcile.ts';

/** Receives the changes that must be written to the state file. */
export type AssignmentMarks = Pick<
  DirtyTracker,
  'markAll' | 'markHead' | 'markTask' | 'markTemplate' | 'markEndpointRecord'
>;

/**
 * The assignments that this node has applied. Every change is marked for the state file.
 *
 * The maps are mutated in place, because a node with 10,000 tasks cannot afford a copy per change (see the `agent`
 * benchmark).
 */
export class AssignmentCache implements AppliedAssignments {
  readonly #marks: AssignmentMarks;
  readonly #keyOf: (record: EndpointRecord) => string;
  #fence: Fence | undefined;
  #tasks = new Map<TaskId, AssignedTask>();
  #templates = new Map<string, TaskTemplate>();
  #endpointRecords = new Map<string, EndpointRecord>();
  #recordsChanged = false;
  readonly #isNetworkInUse: (id: NetworkId) => boolean;
  /** The networks whose records have `IsRemoved` set. */
  #removedNetworks = new Set<NetworkId>();
  #partialSet:
    | { readonly fence: Fence; nextChunk: number; readonly tasks: Set<TaskId>; readonly endpointRecords: Set<string> }
    | undefined;

  /**
   * @param isNetworkInUse Whether a local task that has not stopped yet is attached to the network.
   * @param keyOf Must return the same as `endpointRecordKey`. The caches of one process can share their keys through it.
   */
  constructor(
    marks: AssignmentMarks,
    isNetworkInUse: (id: NetworkId) => boolean,
    keyOf: (record: EndpointRecord) => string = endpointRecordKey,
  ) {
    this.#keyOf = keyOf;
    this.#isNetworkInUse = isNetworkInUse;
    this.#marks = marks;
  }

  get fence(): Fence | undefined {
    return this.#fence;
  }

  get tasks(): ReadonlyMap<TaskId, AssignedTask> {
    return this.#tasks;
  }

  get templates(): ReadonlyMap<string, TaskTemplate> {
    return this.#templates;
  }

  /** The endpoint records of this node's networks, keyed by `endpointRecordKey`. */
  get endpointRecords(): ReadonlyMap<string, EndpointRecord> {
    return this.#endpointRecords;
  }

  /** Describes the endpoint records to a new manager. A removed network is left out, because its records are not kept. */
  recordDigests(): readonly RecordDigest[] {
    const digests = digestRecords(this.#endpointRecords.values());
    return digests.filter(({ Network }) => !this.#removedNetworks.has(Network)).slice(0, MAX_RECORD_DIGESTS);
  }

  get partialSet() {
    return this.#partialSet;
  }

  /** Restores the assignments that an earlier process persisted. */
  restore(
    fence: Fence | undefined,
    tasks: readonly AssignedTask[],
    { templates, endpointRecords = [] }: Pick<AgentRecord, 'templates' | 'endpointRecords'>,
  ): void {
    this.#fence = fence;
    this.#endpointRecords = new Map(endpointRecords.map((record) => [endpointRecordKey(record), record]));
    this.#removedNetworks = new Set(
      endpointRecords.flatMap((record) => (record.Kind === 'network' && record.IsRemoved ? record.Network : [])),
    );
    this.#tasks = new Map(tasks.map((task) => [task.ID, task]));
    this.#templates = new Map(templates.map((template) => [templateKey(template), template]));
    this.#recordsChanged = true;
    this.#marks.markAll();
  }

  clear(): void {
    this.restore(undefined, [], { templates: [] });
    this.#partialSet = undefined;
  }

  /** Reconciles incoming assignments with the cache and stores them if the result is `apply`. */
  apply(incoming: Assignments): ReconcileResult {
    const decision = reconcile(this, incoming);
    if (decision.kind !== 'apply') return decision;
    for (const task of incoming.tasks) this.#putTask(task);
    for (const id of decision.removed) if (this.#tasks.delete(id)) this.#marks.markTask(id);
    // Keep templates until the manager removes them, because it sends each one only once per session.
    for (const template of incoming.templates) this.#putTemplate(template);
    for (const key of incoming.removedTemplates) if (this.#templates.delete(key)) this.#marks.markTemplate(key);
    this.#applyRecords(incoming, decision.isLast);
    if (decision.isLast) this.#advanceFence(incoming.fence);
    if (incoming.kind === 'complete') this.#trackChunk(incoming, decision.isLast);
    return decision;
  }

  /**
   * Applies endpoint record changes. The last chunk of a complete set also removes the records that the set omits, except
   * in the groups that it keeps.
   */
  #applyRecords(
    { kind, chunk, records = [], removedRecords = [], keptRecords = [] }: Assignments,
    isLast: boolean,
  ): void {
    // A node that is attached to a network again receives a full set of its records.
    for (const { Kind, Network } of records)
      if (Kind === 'network' && this.#removedNetworks.has(Network)) this.#dropNetwork(Network);
    for (const record of records) {
      const key = this.#keyOf(record);
      if (equalCanonical(this.#endpointRecords.get(key), record)) continue;
      this.#endpointRecords.set(key, record);
      this.#markRecordChanged(key);
    }
    this.#removeRecords(removedRecords);
    if (kind !== 'complete' || !isLast) return;
    const referenced = new Set(records.map(this.#keyOf));
    // A single-chunk set may follow an interrupted set, whose records must not be counted.
    const earlier = (chunk?.number ?? 1) > 1 ? this.#partialSet?.endpointRecords : undefined;
    const keptGroups = Map.groupBy(keptRecords, ({ Network }) => Network);
    const omitted: string[] = [];
    this.#endpointRecords.forEach(({ Network, Kind }, key) => {
      const isKept = keptGroups.get(Network)?.some((group) => group.Kind === Kind) === true;
      if (!isKept && !referenced.has(key) && earlier?.has(key) !== true) omitted.push(key);
    });
    this.#removeRecords(omitted);
  }

  /**
   * Removes records. Removing a network also removes all records on it. If local tasks still use the network, its records
   * stay until `releaseNetworks`, so that the tasks keep their links, DNS and peers while they shut down.
   */
  #removeRecords(keys: readonly string[]): void {
    for (const key of keys) {
      const record = this.#endpointRecords.get(key);
      if (record?.Kind !== 'network' || record.IsRemoved) continue;
      if (this.#isNetworkInUse(record.Network)) {
        this.#removedNetworks.add(record.Network);
        this.#endpointRecords.set(key, { ...record, IsRemoved: true });
        this.#markRecordChanged(key);
      } else this.#dropNetwork(record.Network);
    }
    for (const key of keys) {
      const record = this.#endpointRecords.get(key);
      if (record !== undefined && !this.#removedNetworks.has(record.Network)) this.#deleteRecord(key);
      // Records may still arrive after their network's removal. The manager then removes the network once more.
      else if (record === undefined && !key.includes(' ')) this.#dropNetwork(key as NetworkId);
    }
  }

  /** Drops the removed networks that no local task uses anymore. Returns whether there were any. */
  releaseNetworks(): boolean {
    const unused = [...this.#removedNetworks].filter((id) => !this.#isNetworkInUse(id));
    for (const id of unused) this.#dropNetwork(id);
    return unused.length > 0;
  }

  #dropNetwork(id: NetworkId): void {
    this.#removedNetworks.delete(id);
    this.#endpointRecords.forEach(({ Network }, key) => {
      if (Network === id) this.#deleteRecord(key);
    });
  }

  #deleteRecord(key: string): void {
    this.#endpointRecords.delete(key);
    this.#markRecordChanged(key);
  }

  #markRecordChanged(key: string): void {
    this.#marks.markEndpointRecord(key);
    this.#recordsChanged = true;
  }

  /** Returns all endpoint records if they changed since the previous call, and otherwise `undefined`. */
  takeChangedRecords(): ReadonlyMap<string, EndpointRecord> | undefined {
    const hasChanged = this.#recordsChanged;
    this.#recordsChanged = false;
    return hasChanged ? this.#endpointRecords : undefined;
  }

  templateOf(task: AssignedTask): TaskTemplate | undefined {
    return this.#templates.get(templateKey(task));
  }

  /** Drops unreferenced templates. In a new session, the manager assumes that the agent has no templates. */
  dropUnusedTemplates(): void {
    const referenced = new Map<string, TaskTemplate>();
    for (const task of this.#tasks.values()) {
      const template = this.templateOf(task);
      if (template !== undefined) referenced.set(templateKey(task), template);
    }
    this.#templates = referenced;
  }

  #putTask(task: AssignedTask): void {
    const before = this.#tasks.get(task.ID);
    this.#tasks.set(task.ID, task);
    // The data plane reads the limits of a new task when that joins its networks.
    if (before !== undefined && !haveSameLimits(before, task)) this.#recordsChanged = true;
    if (before === undefined || !isSameAssignment(before, task)) this.#marks.markTask(task.ID);
  }

  #putTemplate(template: TaskTemplate): void {
    const key = templateKey(template);
    this.#templates.set(key, template);
    this.#marks.markTemplate(key);
  }

  #advanceFence(fence: Fence): void {
    // The first complete set counts as a change even without records, because it confirms that there are no networks.
    this.#recordsChanged ||= this.#fence === undefined;
    if (this.#fence === undefined || compareFences(this.#fence, fence) !== 0) this.#marks.markHead();
    this.#fence = fence;
  }

  #trackChunk({ fence, chunk, tasks, records = [] }: Assignments, isLast: boolean): void {
    if (isLast) {
      this.#partialSet = undefined;
      return;
    }
    if (this.#partialSet === undefined || chunk?.number === 1)
      this.#partialSet = { fence, nextChunk: 1, tasks: new Set(), endpointRecords: new Set() };
    this.#partialSet.nextChunk += 1;
    for (const { ID } of tasks) this.#partialSet.tasks.add(ID);
    for (const record of records) this.#partialSet.endpointRecords.add(this.#keyOf(record));
  }
}

function haveSameLimits(a: AssignedTask, b: AssignedTask): boolean {
  return (
    a.BlocksMetadata === b.BlocksMetadata &&
    a.BlocksOutbound === b.BlocksOutbound &&
    a.BlocksIpv6Clients === b.BlocksIpv6Clients
  );
}
