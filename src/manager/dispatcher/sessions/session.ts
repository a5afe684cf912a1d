import {
  compareStates,
  type NetworkFact,
  type NetworkId,
  type NodeDescription,
  type NodeId,
  type Task,
  type TaskId,
  type TaskTemplate,
} from '../../../model/index.ts';
import {
  type AssignedTask,
  type Fence,
  isSameAssignment,
  type ManagerConnection,
  type ManagerMessage,
} from '../../../rpc/index.ts';
import { templateKey, type View } from '../../../store/index.ts';
import { type AssignmentContent, nothing } from '../assignments/chunks.ts';
import { AssignmentQueue } from '../assignments/queue.ts';
import { SentPayloads } from '../assignments/sent-payloads.ts';
import { factAt, factsOfNetwork } from '../endpoints/records.ts';
import { LogStreams } from '../logs/log-streams.ts';

export interface SessionOptions {
  readonly id: string;
  readonly nodeId: NodeId;
  readonly bootId: string;
  readonly connection: ManagerConnection;
  readonly description: NodeDescription;
  /** Where the node is reached, without port: as it says, or where its connection comes from. */
  readonly address: string | undefined;
  /** Tasks of one message of assignments, where not as many as fit. */
  readonly partTasks?: number | undefined;
}

/** One agent's session: what it was sent, and what it said. Sends only what changed since. */
export class Session {
  readonly id: string;
  readonly nodeId: NodeId;
  readonly bootId: string;
  readonly address: string | undefined;
  /** As the agent described its machine last. */
  description: NodeDescription;
  #applied: Fence | undefined;
  /** Index of the newest entry that changed what the node is told of its networks. */
  #networksAt = 0;
  /** Between heartbeats, as the agent was told last: of a change it hears with its next one. */
  periodMs = 0;
  isEnded = false;
  /** Whether the store has shown it as the node's. */
  isRegistered = false;
  readonly logs: LogStreams;
  readonly #connection: ManagerConnection;
  readonly #queue: AssignmentQueue;
  readonly #sent = new Map<TaskId, AssignedTask>();
  readonly #templates = new Map<string, { template: TaskTemplate; tasks: number }>();
  #payloads = new SentPayloads();
  /** That the node is part of, as it was told. */
  readonly networks = new Set<NetworkId>();
  #dirtyTasks = new Set<TaskId>();
  /** By their keys, whether the node has no use for them any more. */
  readonly #dirtyFacts = new Map<string, boolean>();
  #needsTemplates = false;
  /** Complete sets so far. */
  #sets = 0;
  /** Of the last assignments sent; the next increment builds on it. */
  #fence: Fence | undefined;

  constructor({ id, nodeId, bootId, connection, description, address, partTasks }: SessionOptions) {
    this.id = id;
    this.nodeId = nodeId;
    this.bootId = bootId;
    this.description = description;
    this.address = address;
    this.#connection = connection;
    this.#queue = new AssignmentQueue((assignments) => this.send({ kind: 'assignments', assignments }), partTasks);
    this.logs = new LogStreams({ nodeId, send: (message) => this.send(message) });
  }

  send(message: ManagerMessage): void {
    if (!this.isEnded) this.#connection.send(message);
  }

  end(reason: string, removed: boolean, fence?: Fence): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#connection.send({ kind: 'sessionEnded', reason, removed, ...(fence === undefined ? {} : { fence }) });
    this.#connection.close(reason);
    this.logs.end();
  }

  /** The agent went away. */
  noteClosed(): void {
    this.isEnded = true;
    this.logs.end();
  }

  /** `sendChanges` has something to send. */
  get isDue(): boolean {
    if (this.isEnded || this.#fence === undefined) return false;
    return !this.#queue.isEmpty || this.#dirtyTasks.size > 0 || this.#dirtyFacts.size > 0 || this.#needsTemplates;
  }

  /** Where what was sent last has not left yet: resolves when it has. */
  backlog(): Promise<void> | undefined {
    return this.#connection.backlog?.();
  }

  noteTask(taskId: TaskId): void {
    this.#dirtyTasks.add(taskId);
  }

  /** The newest assignments that the agent says it has applied. */
  get applied(): Fence | undefined {
    return this.#applied;
  }

  /** Of two that came close to each other the agent may acknowledge the older one last. */
  noteApplied(fence: Fence): void {
    if (fence.index >= (this.#applied?.index ?? 0)) this.#applied = fence;
  }

  /** Of a network; see `networkFactKey`. `index`: of the entry that changed it. `isOver`: the node is to forget it. */
  noteFact(key: string, index: number, isOver: boolean): void {
    this.#dirtyFacts.set(key, isOver);
    this.#networksAt = index;
  }

  /** Whether the node's kernel holds all that entries up to this one changed of its networks. */
  hasConfirmed(index: number): boolean {
    return (this.applied?.index ?? -1) >= Math.min(index, this.#networksAt);
  }

  /** A template's row changed. True when this agent holds it. */
  noteTemplate(key: string): boolean {
    if (!this.#templates.has(key)) return false;
    this.#needsTemplates = true;
    return true;
  }

  /** Everything that the node should run, whatever was sent before. What is too much for one message goes on with `sendChanges`. */
  sendComplete(view: View, fence: Fence): void {
    this.#sent.clear();
    this.#templates.clear();
    this.#dirtyTasks.clear();
    this.#dirtyFacts.clear();
    this.#needsTemplates = false;
    const tasks: AssignedTask[] = [];
    for (const task of view.tasksOfNode(this.nodeId)) {
      const assigned = toAssigned(task, this.nodeId);
      if (assigned !== undefined) tasks.push(assigned);
    }
    const templates: TaskTemplate[] = [];
    this.#payloads = new SentPayloads();
    for (const task of tasks) {
      this.#keep(view, task, templates);
      this.#payloads.follow(view, task.ID, task);
    }
    this.#fence = fence;
    this.#networksAt = fence.index;
    this.#sets += 1;
    const facts = [...this.networks].flatMap((id) => {
      const network = view.get('network', id);
      return network === undefined ? [] : [...factsOfNetwork(view, network, this.nodeId)];
    });
    this.#queue.sendComplete({ ...nothing, facts, tasks, templates, ...this.#payloads.take() }, fence, this.#sets);
  }

  /**
   * The next part of what is under way; after its last one, what changed of the noted tasks since they were sent, which is nothing
   * when only their statuses did.
   */
  sendChanges(view: View, fence: Fence): void {
    const appliesTo = this.#fence;
    if (this.isEnded || appliesTo === undefined) return;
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
      this.#payloads.follow(view, id, after);
      if (before !== undefined && after !== undefined && isSameAssignment(before, after)) continue;
      if (after !== undefined) {
        tasks.push(after);
        this.#keep(view, after, templates);
      } else if (before !== undefined) {
        removedTasks.push(id);
        this.#sent.delete(id);
      }
      if (before !== undefined) dropped.push(before);
    }
    // After the new ones are counted, so that a template that is still named is not withdrawn.
    const removedTemplates = dropped.flatMap((task) => this.#release(task));
    if (this.#needsTemplates) this.#refreshTemplates(view, templates);
    const content = {
      tasks,
      removedTasks,
      templates,
      removedTemplates,
      ...this.#payloads.take(),
      ...this.#takeFacts(view),
    };
    if (Object.values(content).every(({ length }) => length === 0)) return;
    this.#fence = fence;
    this.#queue.sendIncrement(content, fence, appliesTo);
  }

  #takeFacts(view: View): Pick<AssignmentContent, 'facts' | 'removedFacts'> {
    const facts: NetworkFact[] = [];
    const removedFacts: string[] = [];
    for (const [key, isOver] of this.#dirtyFacts) {
      const fact = isOver ? undefined : factAt(view, key);
      if (fact !== undefined && this.networks.has(fact.Network)) facts.push(fact);
      else removedFacts.push(key);
    }
    this.#dirtyFacts.clear();
    return { facts, removedFacts };
  }

  #keep(view: View, task: AssignedTask, templates: TaskTemplate[]): void {
    this.#sent.set(task.ID, task);
    const key = templateKey(task.ServiceID, task.SpecVersion);
    const held = this.#templates.get(key);
    if (held !== undefined) {
      held.tasks++;
      return;
    }
    const template = view.template(task.ServiceID, task.SpecVersion);
    if (template === undefined) return;
    this.#templates.set(key, { template, tasks: 1 });
    templates.push(template);
  }

  /** The key of the task's template when no task that the agent holds names it any more. */
  #release(task: AssignedTask): readonly string[] {
    const key = templateKey(task.ServiceID, task.SpecVersion);
    const held = this.#templates.get(key);
    if (held === undefined) return [];
    held.tasks--;
    if (held.tasks > 0) return [];
    this.#templates.delete(key);
    return [key];
  }

  #refreshTemplates(view: View, templates: TaskTemplate[]): void {
    this.#needsTemplates = false;
    for (const [key, held] of this.#templates) {
      const template = view.get('template', key);
      if (template === undefined || template === held.template) continue;
      held.template = template;
      templates.push(template);
    }
  }
}

/** What a node is told of a task; `undefined` while the task is not this node's to run, or was not placed yet. */
function assignedTask(view: View, nodeId: NodeId, taskId: TaskId): AssignedTask | undefined {
  const task = view.get('task', taskId);
  return task === undefined ? undefined : toAssigned(task, nodeId);
}

function toAssigned(task: Task, nodeId: NodeId): AssignedTask | undefined {
  if (task.NodeID !== nodeId || compareStates(task.Status.State, 'assigned') < 0) return undefined;
  // A container that was started by hand is its engine's; the node hears of it with the network.
  if (task.Internal.Attachment !== undefined) return undefined;
  return {
    ID: task.ID,
    ServiceID: task.ServiceID,
    Slot: task.Slot,
    NodeID: nodeId,
    SpecVersion: task.Internal.SpecVersion,
    DesiredState: task.DesiredState,
    Status: task.Status,
    ...(task.NetworksAttachments === undefined ? {} : { NetworksAttachments: task.NetworksAttachments }),
    ...(task.GenericResources === undefined ? {} : { GenericResources: task.GenericResources }),
  };
}
