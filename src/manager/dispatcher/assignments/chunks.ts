import type { Payload } from '../../../model/index.ts';
import type { Assignments } from '../../../rpc/index.ts';

/** The content of an assignments message, without its kind and position. */
export type AssignmentContent = Required<Pick<Assignments, (typeof kinds)[number]>>;

/** The content fields, in the order in which an agent must apply them. */
const kinds = [
  'records',
  'payloads',
  'templates',
  'tasks',
  'removedTasks',
  'removedTemplates',
  'removedPayloads',
  'removedRecords',
] as const;

/** A full chunk is about 0.5 MB and takes 10 ms to encode and 10 ms to apply. Heartbeats can pass between chunks. */
export const MAX_CHUNK_TASKS = 500;
const MAX_CHUNK_TEMPLATES = 50;
/** A full chunk of endpoint records is about 0.2 MB. */
const MAX_CHUNK_RECORDS = 1_000;
/** The size limit for the secrets and configs of one chunk. A larger payload is sent in a chunk of its own. */
const MAX_CHUNK_PAYLOAD_BYTES = 500_000;

export const EMPTY_CONTENT: AssignmentContent = {
  records: [],
  payloads: [],
  templates: [],
  tasks: [],
  removedTasks: [],
  removedTemplates: [],
  removedPayloads: [],
  removedRecords: [],
};

/**
 * Splits the content into one or more chunks in dependency order. Templates, secrets, configs and endpoint records are
 * sent before the tasks that use them, and removed after those tasks.
 */
export function splitIntoChunks(content: AssignmentContent, maxChunkTasks = MAX_CHUNK_TASKS): AssignmentContent[] {
  const chunks = [
    ...slices(content.records, MAX_CHUNK_RECORDS).map((records) => ({ ...EMPTY_CONTENT, records })),
    ...slicesBySize(content.payloads).map((payloads) => ({ ...EMPTY_CONTENT, payloads })),
    ...slices(content.templates, MAX_CHUNK_TEMPLATES).map((templates) => ({ ...EMPTY_CONTENT, templates })),
    ...slices(content.tasks, maxChunkTasks).map((tasks) => ({ ...EMPTY_CONTENT, tasks })),
    ...slices(content.removedTasks, maxChunkTasks).map((removedTasks) => ({ ...EMPTY_CONTENT, removedTasks })),
    ...slices(content.removedTemplates, maxChunkTasks).map((removedTemplates) => ({
      ...EMPTY_CONTENT,
      removedTemplates,
    })),
    ...slices(content.removedPayloads, maxChunkTasks).map((removedPayloads) => ({ ...EMPTY_CONTENT, removedPayloads })),
    ...slices(content.removedRecords, MAX_CHUNK_RECORDS).map((removedRecords) => ({
      ...EMPTY_CONTENT,
      removedRecords,
    })),
  ];
  return coalesce(chunks);
}

/** Splits a chunk in two. Returns `undefined` if it contains only one item. */
export function splitChunk(chunk: AssignmentContent): readonly [AssignmentContent, AssignmentContent] | undefined {
  const [kind, ...others] = kinds.filter((one) => chunk[one].length > 0);
  if (kind === undefined) return undefined;
  if (others.length > 0)
    return [
      { ...EMPTY_CONTENT, [kind]: chunk[kind] },
      { ...chunk, [kind]: [] },
    ];
  const half = chunk[kind].length >> 1;
  if (half === 0) return undefined;
  return [
    { ...EMPTY_CONTENT, [kind]: chunk[kind].slice(0, half) },
    { ...EMPTY_CONTENT, [kind]: chunk[kind].slice(half) },
  ];
}

/** Merges adjacent chunks unless both contain items of the same kind, so that a small change fits in one message. */
function coalesce(chunks: readonly AssignmentContent[]): AssignmentContent[] {
  const result: AssignmentContent[] = [];
  for (const chunk of chunks) {
    const previous = result.at(-1);
    if (previous === undefined || hasSameKind(previous, chunk)) result.push(chunk);
    else result[result.length - 1] = mergeChunks(previous, chunk);
  }
  return result.length === 0 ? [EMPTY_CONTENT] : result;
}

function hasSameKind(a: AssignmentContent, b: AssignmentContent): boolean {
  return kinds.some((kind) => a[kind].length > 0 && b[kind].length > 0);
}

function mergeChunks(a: AssignmentContent, b: AssignmentContent): AssignmentContent {
  return {
    records: [...a.records, ...b.records],
    payloads: [...a.payloads, ...b.payloads],
    templates: [...a.templates, ...b.templates],
    tasks: [...a.tasks, ...b.tasks],
    removedTasks: [...a.removedTasks, ...b.removedTasks],
    removedTemplates: [...a.removedTemplates, ...b.removedTemplates],
    removedPayloads: [...a.removedPayloads, ...b.removedPayloads],
    removedRecords: [...a.removedRecords, ...b.removedRecords],
  };
}

function slices<T>(items: readonly T[], size: number): T[][] {
  const result: T[][] = [];
  for (let from = 0; from < items.length; from += size) result.push(items.slice(from, from + size));
  return result;
}

function slicesBySize(payloads: readonly Payload[]): Payload[][] {
  const result: Payload[][] = [];
  let remainingBytes = 0;
  for (const payload of payloads) {
    const sizeBytes = payload.ID.length + payload.Data.length;
    if (sizeBytes > remainingBytes) {
      result.push([]);
      remainingBytes = MAX_CHUNK_PAYLOAD_BYTES;
    }
    result.at(-1)?.push(payload);
    remainingBytes -= sizeBytes;
  }
  return result;
}
