import type { NetworkFact, TaskId } from '../../model/index.ts';
import type { AgentRecord, StateChange, StateHead, TaskRecord } from './state.ts';

/** Tasks and templates in one frame of the file: packing one takes 1 ms. */
const MAX_FRAME_TASKS = 250;
const MAX_FRAME_TEMPLATES = 50;
const MAX_FRAME_FACTS = 1_000;

/** What the agent remembers, as it is now. */
export interface StateSource {
  head(): StateHead;
  task(id: TaskId): TaskRecord | undefined;
  template(key: string): AgentRecord['templates'][number] | undefined;
  fact(key: string): NetworkFact | undefined;
  /** Everything. Walks all tasks. */
  whole(): AgentRecord;
}

/** What of a task is to be written, the least first. */
type TaskMark = 'acknowledged' | 'status' | 'whole';
const weight: Readonly<Record<TaskMark, number>> = { acknowledged: 0, status: 1, whole: 2 };

/** What changed since the last write, by name: the work of a write grows with it. */
export class StateMarks {
  #head = false;
  #everything = false;
  readonly #tasks = new Map<TaskId, TaskMark>();
  readonly #templates = new Set<string>();
  readonly #facts = new Set<string>();

  get isEmpty(): boolean {
    const named = this.#tasks.size + this.#templates.size + this.#facts.size;
    return !this.#head && !this.#everything && named === 0;
  }

  /** More than can be named changed. */
  get isEverything(): boolean {
    return this.#everything;
  }

  markEverything(): void {
    this.#everything = true;
  }

  markHead(): void {
    this.#head = true;
  }

  /** The task is new, was assigned anew, or is gone. */
  markTask(id: TaskId): void {
    this.#mark(id, 'whole');
  }

  markStatus(id: TaskId): void {
    this.#mark(id, 'status');
  }

  markAcknowledged(id: TaskId): void {
    this.#mark(id, 'acknowledged');
  }

  markTemplate(key: string): void {
    this.#templates.add(key);
  }

  markFact(key: string): void {
    this.#facts.add(key);
  }

  clear(): void {
    this.#head = false;
    this.#everything = false;
    this.#tasks.clear();
    this.#templates.clear();
    this.#facts.clear();
  }

  /** What is marked, as it is now; the last one carries the head. */
  changes(source: StateSource): StateChange[] {
    const tasks: TaskRecord[] = [];
    const statuses: Array<readonly [TaskId, NonNullable<TaskRecord['status']>]> = [];
    const acknowledged: TaskId[] = [];
    const removedTasks: TaskId[] = [];
    for (const [id, mark] of this.#tasks) {
      const record = source.task(id);
      if (record === undefined) removedTasks.push(id);
      else if (mark === 'whole' || record.status === undefined) tasks.push(record);
      else {
        if (mark === 'status') statuses.push([id, record.status]);
        if (record.isAcknowledged) acknowledged.push(id);
      }
    }
    const templates = [];
    const removedTemplates: string[] = [];
    for (const key of this.#templates) {
      const template = source.template(key);
      if (template === undefined) removedTemplates.push(key);
      else templates.push(template);
    }
    const facts: NetworkFact[] = [];
    const removedFacts: string[] = [];
    for (const key of this.#facts) {
      const fact = source.fact(key);
      if (fact === undefined) removedFacts.push(key);
      else facts.push(fact);
    }
    const slices = sliced({ tasks, templates, facts });
    const rest: StateChange[] = [];
    for (let from = 0; from < statuses.length; from += MAX_FRAME_TASKS)
      rest.push({ statuses: statuses.slice(from, from + MAX_FRAME_TASKS) });
    const last = {
      acknowledged,
      removedTasks,
      removedTemplates,
      removedFacts,
      ...(this.#head && { head: source.head() }),
    };
    return [...slices, ...rest, last];
  }

  #mark(id: TaskId, mark: TaskMark): void {
    const known = this.#tasks.get(id);
    if (known === undefined || weight[known] < weight[mark]) this.#tasks.set(id, mark);
  }
}

/** A whole record as changes to nothing. */
export function wholeChanges({ tasks, templates, facts = [], ...head }: AgentRecord): StateChange[] {
  return [...sliced({ tasks, templates, facts }), { head }];
}

function sliced({
  tasks,
  templates,
  facts,
}: Required<Pick<AgentRecord, 'tasks' | 'templates' | 'facts'>>): StateChange[] {
  const slices: StateChange[] = [];
  for (let from = 0; from < facts.length; from += MAX_FRAME_FACTS)
    slices.push({ facts: facts.slice(from, from + MAX_FRAME_FACTS) });
  for (let from = 0; from < templates.length; from += MAX_FRAME_TEMPLATES)
    slices.push({ templates: templates.slice(from, from + MAX_FRAME_TEMPLATES) });
  for (let from = 0; from < tasks.length; from += MAX_FRAME_TASKS)
    slices.push({ tasks: tasks.slice(from, from + MAX_FRAME_TASKS) });
  return slices;
}
