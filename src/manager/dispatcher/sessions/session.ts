import type { Instant } from '../../../base/index.ts';
import { signTask } from '../../../ca/index.ts';
import { extraDrainMs, releaseCheckOf } from '../../../control/index.ts';
import {
  blocksIpv6Clients,
  blocksMetadata,
  compareStates,
  type EndpointRecord,
  isRehearsal,
  type NetworkId,
  type NodeDescription,
  type NodeId,
  STACK_LABEL,
  type Task,
  type TaskId,
  type TaskTemplate,
} from '../../../model/index.ts';
import {
  type AssignedTask,
  type Assignments,
  type Fence,
  isSameAssignment,
  type ManagerConnection,
  type ManagerMessage,
  type RecordDigest,
  type RecordGroup,
} from '../../../rpc/index.ts';
import { templateKey, type View } from '../../../store/index.ts';
import { type AssignmentContent, EMPTY_CONTENT } from '../assignments/chunks.ts';
import { AssignmentQueue } from '../assignments/queue.ts';
import { mayStart, SentPayloads } from '../assignments/sent-payloads.ts';
import { LogStreams } from '../logs/log-streams.ts';

/** The endpoint records that a node had when it opened its session. */
export interface HeldRecords {
  /** The Raft index of the node's assignments. */
  readonly index: number;
  readonly digests: readonly RecordDigest[];
}

/** The endpoint records of a complete set. For the groups in `keptRecords`, it has only the changes. */
export interface RecordSet extends Pick<AssignmentContent, 'records' | 'removedRecords'> {
  readonly keptRecords: readonly RecordGroup[];
}

export interface SessionOptions {
  readonly id: string;
  readonly nodeId: NodeId;
  readonly bootId: string;
  readonly connection: ManagerConnection;
  readonly description: NodeDescription;
  /** The node's address without a port: the advertised address, or else the source address of the connection. */
  readonly address: string | undefined;
  readonly heldRecords?: HeldRecords | undefined;
  readonly uptimeNow: () => Instant;
  /** Overrides the maximum number of tasks in one assignments message. */
  readonly maxChunkTasks?: number | undefined;
}

/** The manager's side of an agent session. It tracks what the agent has been sent, so that it only sends changes. */
export class Session {
  readonly id: string;
  readonly nodeId: NodeId;
  readonly bootId: string;
  readonly address: string | undefined;
  /** The most recent node description from the agent. */
  description: NodeDescription;
  #applied: Fence | undefined;
  #silentSince: Instant | undefined;
  readonly #uptimeNow: () => Instant;
  /** The Raft index of the newest entry that changed the endpoint records for this node. */
  #networkIndex = 0;
  /** The heartbeat period last sent to the agent, which learns of a new period with its next heartbeat. */
  heartbeatPeriodMs = 0;
  isClosed = false;
  /** Whether the store has recorded this session as the node's session. */
  isRegistered = false;
  readonly logs: LogStreams;
  readonly #connection: ManagerConnection;
  readonly #queue: AssignmentQueue;
  readonly #sent = new Map<TaskId, AssignedTask>();
  readonly #templates = new Map<string, { template: TaskTemplate; tasks: number }>();
  #payloads = new SentPayloads();
  /** The networks whose endpoint records the node receives. */
  readonly networks = new Set<NetworkId>();
  #dirtyTasks = new Set<TaskId>();
  /** The changed endpoint records by key. The value is `undefined` if the node should delete the record. */
  readonly #dirtyRecords = new Map<string, EndpointRecord | undefined>();
  /** The networks that the node has left since the last update, each with the keys of its records at that time. */
  readonly #unsentLeaves = new Map<NetworkId, readonly string[]>();
  #hasDirtyTemplates = false;
  /** The number of full assignment sets sent so far. */
  #fullSetCount = 0;
  /** The fence of the last assignments sent. The next incremental update applies on top of it. */
  #fence: Fence | undefined;
  #heldRecords: HeldRecords | undefined;
  /** The longest that the next broadcast may currently be delayed, in milliseconds. The agent learns it with its records. */
  broadcastPauseMs = 0;

  constructor(options: SessionOptions) {
    const { id, nodeId, bootId, connection, description, address, heldRecords, maxChunkTasks } = options;
    this.#heldRecords = heldRecords;
    this.#uptimeNow = options.uptimeNow;
    this.id = id;
    this.nodeId = nodeId;
    this.bootId = bootId;
    this.description = description;
    this.address = address;
    this.#connection = connection;
    this.#queue = new AssignmentQueue((assignments) => this.#sendAssignments(assignments), maxChunkTasks);
    this.logs = new LogStreams({ nodeId, send: (message) => this.send(message) });
  }

  send(message: ManagerMessage): void {
    if (!this.isClosed) this.#connection.send(message);
  }

  #sendAssignments(assignments: Assignments): void {
    const { records = [] } = assignments;
    const { broadcastPauseMs } = this;
    this.send({
      kind: 'assignments',
      assignments,
      ...(broadcastPauseMs > 0 && records.length > 0 && { broadcastPauseMs }),
    });
  }

  /** Records the heartbeat period that the agent is about to be sent. */
  setHeartbeatPeriod(periodMs: number, extraTimeoutMs: number): void {
    this.heartbeatPeriodMs = periodMs;
    this.#connection.expectMessageEvery?.(periodMs + extraTimeoutMs);
  }

  close(reason: string, removed: boolean, fence?: Fence): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#connection.send({ kind: 'sessionEnded', reason, removed, ...(fence === undefined ? {} : { fence }) });
    this.#connection.close(reason);
    this.logs.close();
  }

  /** Marks the session as closed after the agent has disconnected. */
  onDisconnected(): void {
    this.isClosed = true;
    this.logs.close();
  }

  /** Closes the connection of a session that has already ended. */
  closeConnection(reason: string): void {
    this.#connection.close(reason);
  }

  /** Whether the session has been sent its first complete set. */
  get hasAssignments(): boolean {
    return this.#fence !== undefined;
  }

  /** The Raft index of the last assignments sent. */
  get sentIndex(): number {
    return this.#fence?.index ?? 0;
  }

  /** Whether `sendChanges` has anything to send. */
  get hasPendingChanges(): boolean {
    if (this.isClosed || this.#fence === undefined) return false;
    return !this.#queue.isEmpty || this.#dirtyTasks.size > 0 || this.#dirtyRecords.size > 0 || this.#hasDirtyTemplates;
  }

  /** The number of changed endpoint records that have not been queued for sending yet. */
  get dirtyRecordCount(): number {
    return this.#dirtyRecords.size;
  }

  /** If sent data is still buffered, returns a promise that resolves once it has been flushed. */
  backlog(): Promise<void> | undefined {
    return this.#connection.backlog?.();
  }

  markTaskDirty(taskId: TaskId): void {
    this.#dirtyTasks.add(taskId);
  }

  /** The fence of the newest assignments that the agent has acknowledged as applied. */
  get applied(): Fence | undefined {
    return this.#applied;
  }

  /** Records an acknowledgment. Acknowledgments can arrive out of order, so only the newest is kept. */
  recordApplied(fence: Fence): void {
    const previousIndex = this.#applied?.index ?? -1;
    if (fence.index >= previousIndex) this.#applied = fence;
    if (fence.index >= this.sentIndex) this.#silentSince = undefined;
    else if (fence.index > previousIndex) this.#silentSince = this.#uptimeNow();
  }

  /**
   * The uptime since which the agent has owed an acknowledgment without sending a newer one. It is undefined if the agent
   * has acknowledged everything that it was sent.
   */
  get silentSince(): Instant | undefined {
    return this.#silentSince;
  }

  /**
   * Marks an endpoint record as changed.
   *
   * @param record The new record, or `undefined` if the node should delete it.
   * @param index The Raft index of the entry that changed the record.
   */
  markRecordDirty(key: string, record: EndpointRecord | undefined, index: number): void {
    this.#dirtyRecords.set(key, record);
    this.#networkIndex = index;
  }

  /** Returns the records that the node started with, but only once, because the first complete set changes them. */
  takeHeldRecords(): HeldRecords | undefined {
    const held = this.#heldRecords;
    this.#heldRecords = undefined;
    return held;
  }

  /** Stops sending a network's records. `keys` are the records that the node may have. */
  leaveNetwork(id: NetworkId, keys: readonly string[]): void {
    this.networks.delete(id);
    this.#unsentLeaves.set(id, keys);
  }

  /** Returns the keys that were passed to `leaveNetwork`, unless the node has been sent an update since. */
  takeUnsentLeave(id: NetworkId): readonly string[] {
    const keys = this.#unsentLeaves.get(id) ?? [];
    this.#unsentLeaves.delete(id);
    return keys;
  }

  /** Whether the node has applied to its kernel all network changes up to the given Raft index. */
  hasConfirmed(index: number): boolean {
    return (this.applied?.index ?? -1) >= Math.min(index, this.#networkIndex);
  }

  /** Marks a task template as changed. Returns true if this agent has the template. */
  markTemplateDirty(key: string): boolean {
    if (!this.#templates.has(key)) return false;
    this.#hasDirtyTemplates = true;
    return true;
  }

  /** Sends the node's full assignment set. `sendChanges` sends the chunks that do not fit in the first message. */
  sendComplete(view: View, fence: Fence, { keptRecords, ...records }: RecordSet): void {
    this.#sent.clear();
    this.#templates.clear();
    this.#dirtyTasks.clear();
    this.#dirtyRecords.clear();
    this.#unsentLeaves.clear();
    this.#hasDirtyTemplates = false;
    const tasks: AssignedTask[] = [];
    for (const task of view.tasksOfNode(this.nodeId)) {
      const assigned = assignmentOf(view, task, this.nodeId);
      if (assigned !== undefined) tasks.push(withLogSignature(view, assigned));
    }
    const templates: TaskTemplate[] = [];
    this.#payloads = new SentPayloads();
    for (const task of tasks) {
      this.#recordSent(view, task, templates);
      this.#payloads.updateTask(view, task.ID, task);
    }
    this.#fence = fence;
    this.#silentSince ??= this.#uptimeNow();
    this.#networkIndex = fence.index;
    this.#fullSetCount += 1;
    this.#queue.sendComplete(
      { ...EMPTY_CONTENT, ...records, tasks, templates, ...this.#payloads.takeChanges() },
      fence,
      this.#fullSetCount,
      keptRecords,
    );
  }

  /**
   * Sends the next queued chunk. If the queue is empty, sends the changes to the dirty tasks instead. Nothing is sent
   * for a task if only its status changed.
   */
  sendChanges(view: View, fence: Fence): void {
    const appliesTo = this.#fence;
    if (this.isClosed || appliesTo === undefined) return;
    if (!this.#queue.isEmpty) {
      this.#queue.sendNext();
      return;
    }
    const tasks: AssignedTask[] = [];
    const removedTasks: TaskId[] = [];
    const templates: TaskTemplate[] = [];
    const dropped: AssignedTask[] = [];
    const dirty = this.#dirtyTasks;
    this.#dirtyTasks = new Set();
    for (const id of dirty) {
      const before = this.#sent.get(id);
      const after = assignedTask(view, this.nodeId, id);
      this.#payloads.updateTask(view, id, after);
      if (before !== undefined && after !== undefined && isSameAssignment(before, after)) continue;
      if (after !== undefined) {
        tasks.push(withLogSignature(view, after));
        this.#recordSent(view, after, templates);
      } else if (before !== undefined) {
        removedTasks.push(id);
        this.#sent.delete(id);
      }
      if (before !== undefined) dropped.push(before);
    }
    // Release the old templates after counting the new references, so that none is removed while still in use.
    const removedTemplates = dropped.flatMap((task) => this.#releaseTemplate(task));
    if (this.#hasDirtyTemplates) this.#refreshTemplates(view, templates);
    const content = {
      tasks,
      removedTasks,
      templates,
      removedTemplates,
      ...this.#payloads.takeChanges(),
      ...this.#takeRecords(),
    };
    if (Object.values(content).every(({ length }) => length === 0)) return;
    this.#fence = fence;
    this.#silentSince ??= this.#uptimeNow();
    this.#queue.sendIncrement(content, fence, appliesTo);
  }

  #takeRecords(): Pick<AssignmentContent, 'records' | 'removedRecords'> {
    const records: EndpointRecord[] = [];
    const removedRecords: string[] = [];
    this.#dirtyRecords.forEach((record, key) => {
      if (record !== undefined && !this.#unsentLeaves.has(record.Network)) records.push(record);
      else removedRecords.push(key);
    });
    this.#dirtyRecords.clear();
    this.#unsentLeaves.clear();
    return { records, removedRecords };
  }

  #recordSent(view: View, task: AssignedTask, templates: TaskTemplate[]): void {
    this.#sent.set(task.ID, task);
    const key = templateKey(task.ServiceID, task.SpecVersion);
    const entry = this.#templates.get(key);
    if (entry !== undefined) {
      entry.tasks++;
      return;
    }
    const template = view.template(task.ServiceID, task.SpecVersion);
    if (template === undefined) return;
    this.#templates.set(key, { template, tasks: 1 });
    templates.push(template);
  }

  /** Releases a task's reference to its template. Returns the template's key if that was the last reference. */
  #releaseTemplate(task: AssignedTask): readonly string[] {
    const key = templateKey(task.ServiceID, task.SpecVersion);
    const entry = this.#templates.get(key);
    if (entry === undefined) return [];
    entry.tasks--;
    if (entry.tasks > 0) return [];
    this.#templates.delete(key);
    return [key];
  }

  #refreshTemplates(view: View, templates: TaskTemplate[]): void {
    this.#hasDirtyTemplates = false;
    for (const [key, entry] of this.#templates) {
      const template = view.get('template', key);
      if (template === undefined || template === entry.template) continue;
      entry.template = template;
      templates.push(template);
    }
  }
}

/** Returns whether a task's change requires nothing from its node. That is true of most status changes. */
export function isSameForAgent(before: Task, after: Task): boolean {
  const { NodeID } = after;
  if (NodeID === undefined) return before.NodeID === undefined;
  const [earlier, later] = [toAssigned(before, NodeID), toAssigned(after, NodeID)];
  if (earlier === undefined || later === undefined) return false;
  return isSameAssignment(earlier, later) && mayStart(earlier) === mayStart(later);
}

/** Returns a task as it is sent to the agent, or `undefined` if the task is not assigned to this node. */
function assignedTask(view: View, nodeId: NodeId, taskId: TaskId): AssignedTask | undefined {
  const task = view.get('task', taskId);
  return task === undefined ? undefined : assignmentOf(view, task, nodeId);
}

/** Like `toAssigned`, but it adds what depends on the task's service and on the cluster. */
function assignmentOf(view: View, task: Task, nodeId: NodeId): AssignedTask | undefined {
  const assigned = toAssigned(task, nodeId);
  if (assigned === undefined) return undefined;
  const ReleaseCheck = releaseCheckOf(view, task);
  const isStopping = task.NetworksAttachments !== undefined && compareStates(task.DesiredState, 'complete') > 0;
  const ExtraDrainMs = isStopping ? extraDrainMs(view) : 0;
  return {
    ...assigned,
    ...networkLimitsOf(view, task),
    ...(ReleaseCheck && { ReleaseCheck }),
    ...(ExtraDrainMs > 0 && { ExtraDrainMs }),
  };
}

function networkLimitsOf(view: View, { ServiceID, Internal }: Task): Partial<AssignedTask> {
  const template = view.template(ServiceID, Internal.SpecVersion);
  // The tasks of a removed service keep their limits while they stop.
  const spec = view.get('service', ServiceID)?.Spec ?? {
    Name: template?.ServiceName ?? '',
    Labels: template?.ServiceLabels ?? {},
  };
  const hasHostPorts = template?.EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode === 'host');
  return {
    ...(blocksMetadata(view, spec) && { BlocksMetadata: true }),
    ...(isRehearsal(view) && { BlocksOutbound: true }),
    ...(hasHostPorts && blocksIpv6Clients(view, spec) && { BlocksIpv6Clients: true }),
  };
}

/** Lets the node prove where a task's log belongs after the task has been deleted. One-off tasks leave no log behind. */
function withLogSignature(view: View, task: AssignedTask): AssignedTask {
  const key = view.cluster()?.Internal.LogKey;
  if (key === undefined || compareStates(task.Status.State, 'running') >= 0) return task;
  const template = view.template(task.ServiceID, task.SpecVersion);
  if (template === undefined || template.RunOf !== undefined) return task;
  const { ID: taskId, NodeID: nodeId, Slot: slot, ServiceID: serviceId } = task;
  const origin = { nodeId, taskId, slot, serviceId, serviceName: template.ServiceName };
  return { ...task, LogSignature: signTask(key, origin, stackOfTemplate(view, template)) };
}

/** The labels of the service decide, because those of an older template may be out of date. */
function stackOfTemplate(view: View, { ServiceID, ServiceLabels }: TaskTemplate): string | undefined {
  const service = view.get('service', ServiceID);
  return (service === undefined ? ServiceLabels : service.Spec.Labels)?.[STACK_LABEL];
}

function toAssigned(task: Task, nodeId: NodeId): AssignedTask | undefined {
  if (task.NodeID !== nodeId || compareStates(task.Status.State, 'assigned') < 0) return undefined;
  // The engine manages standalone containers. The node learns of their attachments through endpoint records.
  if (task.Internal.Attachment !== undefined) return undefined;
  const Volumes = task.Internal.Volumes?.filter(({ IsRequired }) => IsRequired);
  return {
    ID: task.ID,
    ServiceID: task.ServiceID,
    Slot: task.Slot,
    ...(task.Internal.HasSlot && { HasSlot: true }),
    NodeID: nodeId,
    SpecVersion: task.Internal.SpecVersion,
    DesiredState: task.DesiredState,
    Status: task.Status,
    ...(task.NetworksAttachments === undefined ? {} : { NetworksAttachments: task.NetworksAttachments }),
    ...(task.GenericResources === undefined ? {} : { GenericResources: task.GenericResources }),
    ...(Volumes?.length ? { Volumes } : {}),
    ...(task.Internal.Hostname !== undefined && { Hostname: task.Internal.Hostname }),
    ...(task.Internal.LeaseGrant !== undefined && { LeaseGrant: task.Internal.LeaseGrant }),
    ...(task.Internal.HasStandby && { HasStandby: true }),
  };
}
