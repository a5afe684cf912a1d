import type { Instant } from '../../../../base/index.ts';
import { LOG_FAILURE_ATTRIBUTE } from '../../../../contract/index.ts';
import type { ContainerLogRecord } from '../../../../engine/index.ts';
import { NODE_ID_LABEL, SERVICE_ID_LABEL, TASK_ID_LABEL, type Task, timestamp } from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import { encodeLines, type PrefixedLine } from '../../../http/raw-stream.ts';
import type { LogRequest } from './log-options.ts';
import type { TaskLogItem } from './task-streams.ts';

/** Encodes each batch of log items as one chunk of the response body: multiplexed frames, or raw bytes for a TTY. */
export async function* logFrames(
  batches: AsyncIterable<readonly TaskLogItem[]>,
  { request, isRaw, now }: { readonly request: LogRequest; readonly isRaw: boolean; readonly now: () => Instant },
): AsyncGenerator<Uint8Array> {
  const prefixOf = prefixFormatter(request);
  const toLine = (item: TaskLogItem): PrefixedLine => {
    if ('missing' in item) {
      // This is Docker's wording. The CLI treats the frame as an error and exits.
      const bytes = Buffer.from(`Error grabbing logs: ${incompleteMessage(item.missing)}\n`);
      return { stream: 'systemError', prefix: '', bytes };
    }
    const record = 'failure' in item ? failureRecord(item.failure, now()) : item.record;
    return { stream: record.stream, prefix: prefixOf(item.task, record, 'failure' in item), bytes: record.bytes };
  };
  for await (const items of batches) yield encodeLines(items.map(toLine), isRaw);
}

const incompleteMessage = (reasons: readonly string[]): string =>
  apiError('logs-incomplete', { reasons: reasons.join(', ') }).message;

/** Formats a failure as a stderr line of the task, so that the CLI prints it and continues with the other tasks. */
function failureRecord(failure: string, now: Instant): ContainerLogRecord {
  return { stream: 'stderr', at: timestamp(now), bytes: Buffer.from(`${incompleteMessage([failure])}\n`) };
}

/** Returns a function that formats the timestamp and the details that precede a line, if the client requested them. */
function prefixFormatter(request: LogRequest): (task: Task, record: ContainerLogRecord, isFailure: boolean) => string {
  const taskDetails = new WeakMap<Task, string>();
  return (task, { at, attributes }, isFailure) => {
    const time = request.timestamps ? `${fixedNanoseconds(at)} ` : '';
    if (!request.details) return time;
    let details = taskDetails.get(task);
    if (details === undefined) {
      details = formatDetails(task);
      taskDetails.set(task, details);
    }
    if (isFailure) return `${time}${details},${LOG_FAILURE_ATTRIBUTE}=true `;
    if (attributes === undefined) return `${time}${details} `;
    return `${time}${[details, ...attributes.split(',').filter(isNodeAttribute)].join(',')} `;
  };
}

/** Whether a node may set this `name=value` pair. It must not attribute its lines to a manager or to another node, service or task. */
function isNodeAttribute(pair: string): boolean {
  const [name = ''] = new URLSearchParams(pair).keys();
  return ![NODE_ID_LABEL, SERVICE_ID_LABEL, TASK_ID_LABEL, LOG_FAILURE_ATTRIBUTE].includes(name);
}

/** Formats the attributes from which the CLI builds its `service.slot.id@node` line prefix. */
function formatDetails({ ID, NodeID, ServiceID }: Task): string {
  return `${NODE_ID_LABEL}=${encodeURIComponent(NodeID ?? '')},${SERVICE_ID_LABEL}=${ServiceID},${TASK_ID_LABEL}=${ID}`;
}

/** Formats an RFC 3339 time with nine fractional digits, as Docker does in logs. Clients rely on the fixed width. */
export function fixedNanoseconds(at: string): string {
  const match = /^([^.Z+]+)(?:\.([0-9]+))?(Z|[+-].*)$/.exec(at);
  if (match === null) return at;
  return `${match[1]}.${(match[2] ?? '').slice(0, 9).padEnd(9, '0')}${match[3]}`;
}
