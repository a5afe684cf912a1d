import type { Instant } from '../../../base/index.ts';
import type { ContainerLogRecord } from '../../../engine/index.ts';
import { NODE_ID_LABEL, SERVICE_ID_LABEL, TASK_ID_LABEL, type Task, timestamp } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import { frame } from '../../http/raw-stream.ts';
import type { LogRequest } from './log-options.ts';
import type { TaskLogItem } from './task-streams.ts';

/** Turns records into the bytes of the answer: framed, or raw with a terminal. */
export async function* logFrames(
  items: AsyncIterable<TaskLogItem>,
  { request, isRaw, now }: { readonly request: LogRequest; readonly isRaw: boolean; readonly now: () => Instant },
): AsyncGenerator<Uint8Array> {
  for await (const item of items) {
    if ('missing' in item) {
      // Docker's words. The CLI takes the frame for an error, and ends with it.
      const text = Buffer.from(`Error grabbing logs: ${incomplete(item.missing)}\n`);
      yield isRaw ? text : frame('systemError', text);
      continue;
    }
    const told = 'failure' in item ? { task: item.task, record: failureOf(item.failure, now()) } : item;
    const line = lineOf(told, request);
    yield isRaw ? line : frame(told.record.stream, line);
  }
}

const incomplete = (reasons: readonly string[]): string =>
  apiError('logs-incomplete', { reasons: reasons.join(', ') }).message;

/** As a line of the task itself, which the CLI shows among those of the others. */
function failureOf(failure: string, now: Instant): ContainerLogRecord {
  return { stream: 'stderr', at: timestamp(now), bytes: Buffer.from(`${incomplete([failure])}\n`) };
}

function lineOf(item: Extract<TaskLogItem, { record: ContainerLogRecord }>, request: LogRequest): Uint8Array {
  if (!request.timestamps && !request.details) return item.record.bytes;
  const time = request.timestamps ? `${fixedNanoseconds(item.record.at)} ` : '';
  const details = request.details ? `${detailsOf(item)} ` : '';
  return Buffer.concat([Buffer.from(time + details), item.record.bytes]);
}

/** What the CLI reads to print `service.slot.id@node` before each line. */
function detailsOf({ task }: { readonly task: Task }): string {
  const node = encodeURIComponent(task.NodeID ?? '');
  return `${NODE_ID_LABEL}=${node},${SERVICE_ID_LABEL}=${task.ServiceID},${TASK_ID_LABEL}=${task.ID}`;
}

/** RFC 3339 with exactly nine digits of a second, as Docker prints log times; clients align on them. */
export function fixedNanoseconds(at: string): string {
  const match = /^([^.Z+]+)(?:\.([0-9]+))?(Z|[+-].*)$/.exec(at);
  if (match === null) return at;
  return `${match[1]}.${(match[2] ?? '').slice(0, 9).padEnd(9, '0')}${match[3]}`;
}
