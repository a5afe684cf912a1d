import type { Payload } from '../../../model/index.ts';
import type { Assignments } from '../../../rpc/index.ts';

/** What assignments say, apart from their kind and place. */
export type AssignmentContent = Required<Pick<Assignments, (typeof kinds)[number]>>;

/** In the order in which an agent can obey them. */
const kinds = [
  'facts',
  'payloads',
  'templates',
  'tasks',
  'removedTasks',
  'removedTemplates',
  'removedPayloads',
  'removedFacts',
] as const;

/** Tasks of one part: 0.5 MB, which the manager packs and the agent obeys in 10 ms each; heartbeats pass between two parts. */
export const MAX_PART_TASKS = 500;
const MAX_PART_TEMPLATES = 50;
/** 0.2 MB. */
const MAX_PART_FACTS = 1_000;
/** Of secrets and configs; a larger one travels alone. */
const MAX_PART_PAYLOAD_BYTES = 500_000;

export const nothing: AssignmentContent = {
  facts: [],
  payloads: [],
  templates: [],
  tasks: [],
  removedTasks: [],
  removedTemplates: [],
  removedPayloads: [],
  removedFacts: [],
};

/**
 * The content in parts, at least one, in the order in which an agent can obey them: templates come before the tasks that name them,
 * and are withdrawn after those that did; so do their secrets and configs, and the networks that they are in.
 */
export function contentParts(content: AssignmentContent, partTasks = MAX_PART_TASKS): AssignmentContent[] {
  const parts = [
    ...slices(content.facts, MAX_PART_FACTS).map((facts) => ({ ...nothing, facts })),
    ...slicesBySize(content.payloads).map((payloads) => ({ ...nothing, payloads })),
    ...slices(content.templates, MAX_PART_TEMPLATES).map((templates) => ({ ...nothing, templates })),
    ...slices(content.tasks, partTasks).map((tasks) => ({ ...nothing, tasks })),
    ...slices(content.removedTasks, partTasks).map((removedTasks) => ({ ...nothing, removedTasks })),
    ...slices(content.removedTemplates, partTasks).map((removedTemplates) => ({
      ...nothing,
      removedTemplates,
    })),
    ...slices(content.removedPayloads, partTasks).map((removedPayloads) => ({ ...nothing, removedPayloads })),
    ...slices(content.removedFacts, MAX_PART_FACTS).map((removedFacts) => ({ ...nothing, removedFacts })),
  ];
  return joined(parts);
}

/** The part as two smaller ones; `undefined` when it holds but one thing. */
export function halved(part: AssignmentContent): readonly [AssignmentContent, AssignmentContent] | undefined {
  const [kind, ...others] = kinds.filter((one) => part[one].length > 0);
  if (kind === undefined) return undefined;
  if (others.length > 0)
    return [
      { ...nothing, [kind]: part[kind] },
      { ...part, [kind]: [] },
    ];
  const half = part[kind].length >> 1;
  if (half === 0) return undefined;
  return [
    { ...nothing, [kind]: part[kind].slice(0, half) },
    { ...nothing, [kind]: part[kind].slice(half) },
  ];
}

/** Small changes travel in one part: each takes over the one after it unless both have something of a kind. */
function joined(parts: readonly AssignmentContent[]): AssignmentContent[] {
  const all: AssignmentContent[] = [];
  for (const part of parts) {
    const before = all.at(-1);
    if (before === undefined || hasSameKind(before, part)) all.push(part);
    else all[all.length - 1] = merged(before, part);
  }
  return all.length === 0 ? [nothing] : all;
}

function hasSameKind(a: AssignmentContent, b: AssignmentContent): boolean {
  return kinds.some((kind) => a[kind].length > 0 && b[kind].length > 0);
}

function merged(a: AssignmentContent, b: AssignmentContent): AssignmentContent {
  return {
    facts: [...a.facts, ...b.facts],
    payloads: [...a.payloads, ...b.payloads],
    templates: [...a.templates, ...b.templates],
    tasks: [...a.tasks, ...b.tasks],
    removedTasks: [...a.removedTasks, ...b.removedTasks],
    removedTemplates: [...a.removedTemplates, ...b.removedTemplates],
    removedPayloads: [...a.removedPayloads, ...b.removedPayloads],
    removedFacts: [...a.removedFacts, ...b.removedFacts],
  };
}

function slices<T>(items: readonly T[], size: number): T[][] {
  const all: T[][] = [];
  for (let from = 0; from < items.length; from += size) all.push(items.slice(from, from + size));
  return all;
}

function slicesBySize(payloads: readonly Payload[]): Payload[][] {
  const all: Payload[][] = [];
  let roomBytes = 0;
  for (const payload of payloads) {
    const sizeBytes = payload.ID.length + payload.Data.length;
    if (sizeBytes > roomBytes) {
      all.push([]);
      roomBytes = MAX_PART_PAYLOAD_BYTES;
    }
    all.at(-1)?.push(payload);
    roomBytes -= sizeBytes;
  }
  return all;
}
