import { equalCanonical, type NetworkFact, networkFactKey, type TaskId, type TaskTemplate } from '../../model/index.ts';
import { type AssignedTask, type Assignments, type Fence, isSameAssignment } from '../../rpc/index.ts';
import type { StateMarks } from '../state/dirty-tracker.ts';
import type { AgentRecord } from '../state/state.ts';
import { compareFences, type Held, type Reconciled, reconcile, templateKey } from './reconcile.ts';

/**
 * The assignments that this node obeys. Changed in place: a node of 10,000 tasks must not copy them for each that changes (bench
 * `agent`). What changes is marked for the state file.
 */
export class HeldAssignments implements Held {
  readonly #marks: StateMarks;
  #fence: Fence | undefined;
  #tasks = new Map<TaskId, AssignedTask>();
  #templates = new Map<string, TaskTemplate>();
  #facts = new Map<string, NetworkFact>();
  #hasNews = false;
  #arriving:
    | { readonly fence: Fence; nextPart: number; readonly tasks: Set<TaskId>; readonly facts: Set<string> }
    | undefined;

  constructor(marks: StateMarks) {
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

  /** What this node knows of its networks, by `networkFactKey`. */
  get facts(): ReadonlyMap<string, NetworkFact> {
    return this.#facts;
  }

  get arriving() {
    return this.#arriving;
  }

  /** As an earlier process had it. */
  restore(
    fence: Fence | undefined,
    tasks: readonly AssignedTask[],
    { templates, facts = [] }: Pick<AgentRecord, 'templates' | 'facts'>,
  ): void {
    this.#fence = fence;
    this.#facts = new Map(facts.map((fact) => [networkFactKey(fact), fact]));
    this.#tasks = new Map(tasks.map((task) => [task.ID, task]));
    this.#templates = new Map(templates.map((template) => [templateKey(template), template]));
    this.#hasNews = true;
    this.#marks.markEverything();
  }

  clear(): void {
    this.restore(undefined, [], { templates: [] });
    this.#arriving = undefined;
  }

  /** Decides about assignments and, when they are to be applied, holds what they say. */
  take(incoming: Assignments): Reconciled {
    const decided = reconcile(this, incoming);
    if (decided.kind !== 'apply') return decided;
    for (const task of incoming.tasks) this.#hold(task);
    for (const id of decided.removed) if (this.#tasks.delete(id)) this.#marks.markTask(id);
    // Templates stay until they are withdrawn: within a session none is sent twice.
    for (const template of incoming.templates) this.#holdTemplate(template);
    for (const key of incoming.removedTemplates) if (this.#templates.delete(key)) this.#marks.markTemplate(key);
    this.#takeFacts(incoming, decided.isLast);
    if (decided.isLast) this.#reach(incoming.fence);
    if (incoming.kind === 'complete') this.#noteArrival(incoming, decided.isLast);
    return decided;
  }

  /** What a complete set does not name goes with its last part. */
  #takeFacts({ kind, part, facts = [], removedFacts = [] }: Assignments, isLast: boolean): void {
    for (const fact of facts) {
      const key = networkFactKey(fact);
      if (equalCanonical(this.#facts.get(key), fact)) continue;
      this.#facts.set(key, fact);
      this.#noteFact(key);
    }
    for (const key of removedFacts) this.#dropFacts([key]);
    // With a network goes all that is in it.
    const networks = new Set(removedFacts);
    if (removedFacts.some((key) => !key.includes(' ')))
      this.#dropFacts([...this.#facts].flatMap(([key, { Network }]) => (networks.has(Network) ? key : [])));
    if (kind !== 'complete' || !isLast) return;
    const named = new Set(facts.map(networkFactKey));
    // A set of one part may follow one that broke off.
    const earlier = (part?.number ?? 1) > 1 ? this.#arriving?.facts : undefined;
    this.#dropFacts([...this.#facts.keys()].filter((key) => !named.has(key) && earlier?.has(key) !== true));
  }

  #dropFacts(keys: readonly string[]): void {
    for (const key of keys) if (this.#facts.delete(key)) this.#noteFact(key);
  }

  #noteFact(key: string): void {
    this.#marks.markFact(key);
    this.#hasNews = true;
  }

  /** What is known of networks, where that changed since this was called last. */
  takeNews(): ReadonlyMap<string, NetworkFact> | undefined {
    const hasNews = this.#hasNews;
    this.#hasNews = false;
    return hasNews ? this.#facts : undefined;
  }

  templateOf(task: AssignedTask): TaskTemplate | undefined {
    return this.#templates.get(templateKey(task));
  }

  /** The templates that tasks name. Walks all tasks. */
  #namedTemplates(): ReadonlyMap<string, TaskTemplate> {
    const named = new Map<string, TaskTemplate>();
    for (const task of this.#tasks.values()) {
      const template = this.templateOf(task);
      if (template !== undefined) named.set(templateKey(task), template);
    }
    return named;
  }

  /** A new session begins with none that the manager knows of. */
  dropIdleTemplates(): void {
    this.#templates = new Map(this.#namedTemplates());
  }

  #hold(task: AssignedTask): void {
    const before = this.#tasks.get(task.ID);
    this.#tasks.set(task.ID, task);
    if (before === undefined || !isSameAssignment(before, task)) this.#marks.markTask(task.ID);
  }

  #holdTemplate(template: TaskTemplate): void {
    const key = templateKey(template);
    this.#templates.set(key, template);
    this.#marks.markTemplate(key);
  }

  #reach(fence: Fence): void {
    // The first whole set also tells that there are no networks.
    this.#hasNews ||= this.#fence === undefined;
    if (this.#fence === undefined || compareFences(this.#fence, fence) !== 0) this.#marks.markHead();
    this.#fence = fence;
  }

  #noteArrival({ fence, part, tasks, facts = [] }: Assignments, isLast: boolean): void {
    if (isLast) {
      this.#arriving = undefined;
      return;
    }
    if (this.#arriving === undefined || part?.number === 1)
      this.#arriving = { fence, nextPart: 1, tasks: new Set(), facts: new Set() };
    this.#arriving.nextPart += 1;
    for (const { ID } of tasks) this.#arriving.tasks.add(ID);
    for (const fact of facts) this.#arriving.facts.add(networkFactKey(fact));
  }
}
