import type { Instant } from '../../../base/index.ts';
import type { ContainerLogRecord } from '../../../engine/index.ts';
import { NODE_ID_LABEL, SERVICE_ID_LABEL, TASK_ID_LABEL, type Task, timestamp } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import { frame } from '../../http/raw-stream.ts';
import type { LogRequest } from './log-options.ts';
import type { TaskLogItem } from './task-streams.ts';

/** Encodes log items as the response body: multiplexed frames, or raw bytes for a TTY. */
export async function* logFrames(
  items: AsyncIterable<TaskLogItem>,
  { request, isRaw, now }: { readonly request: LogRequest; readonly isRaw: boolean; readonly now: () => Instant },
): AsyncGenerator<Uint8Array> {
  for await (const item of items) {
    if ('missing' in item) {
      // This is Docker's wording. The CLI treats the frame as an error and exits.
      const text = Buffer.from(`Error grabbing logs: ${incompleteMessage(item.missing)}\n`);
      yield isRaw ? text : frame('systemError', text);
      continue;
    }
    const entry = 'failure' in item ? { task: item.task, record: failureRecord(item.failure, now()) } : item;
    const line = formatLine(entry, request);
    yield isRaw ? line : frame(entry.record.stream, line);
  }
}

const incompleteMessage = (reasons: readonly string[]): string =>
  apiError('logs-incomplete', { reasons: reasons.join(', ') }).message;

/** Formats a failure as a stderr line of the task, so that the CLI prints it and continues with the other tasks. */
function failureRecord(failure: string, now: Instant): ContainerLogRecord {
  return { stream: 'stderr', at: timestamp(now), bytes: Buffer.from(`${incompleteMessage([failure])}\n`) };
}

function formatLine(item: Extract<TaskLogItem, { record: ContainerLogRecord }>, request: LogRequest): Uint8Array {
  if (!request.timestamps && !request.details) return item.record.bytes;
  const time = request.timestamps ? `${fixedNanoseconds(item.record.at)} ` : '';
  const details = request.details ? `${formatDetails(item)} ` : '';
  return Buffer.concat([Buffer.from(time + details), item.record.bytes]);
}

/** Formats the attributes from which the CLI builds its `service.slot.id@node` line prefix, and the line's own. */
function formatDetails({ task, record }: { readonly task: Task; readonly record: ContainerLogRecord }): string {
  const node = encodeURIComponent(task.NodeID ?? '');
  const own = record.attributes === undefined ? '' : `,${record.attributes}`;
  return `${NODE_ID_LABEL}=${node},${SERVICE_ID_LABEL}=${task.ServiceID},${TASK_ID_LABEL}=${task.ID}${own}`;
}

/** Formats an RFC 3339 time with nine fractional digits, as Docker does in logs. Clients rely on the fixed width. */
export function fixedNanoseconds(at: string): string {
  const match = /^([^.Z+]+)(?:\.([0-9]+))?(Z|[+-].*)$/.exec(at);
  if (match === null) return at;
  return `${match[1]}.${(match[2] ?? '').slice(0, 9).padEnd(9, '0')}${match[3]}`;
}
