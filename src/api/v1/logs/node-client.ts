/** A manager's requests for the logs of one node. Workers are not trusted, so every response is bounded and validated. */
import * as Type from 'typebox';
import { withTimeout } from '../../../base/index.ts';
import type { LogScan, ScanMessage, TaskLogList } from '../../../engine/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { COMMAND } from '../../../model/index.ts';
import {
  callNode,
  decodeMessages,
  matching,
  type NodeMethod,
  type NodeTarget,
  nodeReason,
  streamFromNode,
} from '../../../rpc/index.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

const LIST_TIMEOUT_MS = 10_000;
/** A scan shows a sign of life every second. The node reports a stalled one sooner than this. */
const SILENCE_TIMEOUT_MS = 20_000;
/** A full archive, its lost logs and the containers of a busy node. */
const MAX_LISTED_LOGS = 10_000;

const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/;
const time = Type.String({ pattern: TIME.source });
/** The other strings are used only if the store or a signature confirms them. */
const listSchema = Type.Object({
  now: time,
  logs: Type.Array(
    Type.Object({
      containerId: Type.String({ pattern: '^[0-9a-f]{64}$' }),
      taskId: Type.String(),
      slot: Type.Integer(),
      serviceId: Type.String(),
      serviceName: Type.String(),
      signature: Type.Optional(Type.String()),
      createdAt: time,
      endedAt: Type.Optional(time),
      loss: Type.Optional(Type.Enum(['size-limit', 'disk-pressure', 'failure'])),
    }),
    { maxItems: MAX_LISTED_LOGS },
  ),
});

const fallbackAdvice = `use ${COMMAND.dockerServiceLogs}`;
/** The request has the names of services. */
export const logListMethod: NodeMethod<readonly string[], TaskLogList> = {
  endpoint: 'POST /ruche/v1/node-logs/list',
  decode: matching(listSchema),
  fallbackAdvice,
};
export const logScanMethod: NodeMethod<LogScan, ScanMessage> = {
  endpoint: 'POST /ruche/v1/node-logs/scan',
  decode: (value, { logs }) => toMessage(value, logs.length),
  fallbackAdvice,
};

export type NodePorts = Pick<ApiPorts, 'swarm' | 'tunnels' | 'taskLogs' | 'clock'>;

/** Lists a node's logs of the services with these names. The message of an error says why the node did not answer. */
export function listLogs(
  ports: NodePorts,
  nodeId: NodeId,
  services: readonly string[],
  signal: AbortSignal,
): Promise<TaskLogList> {
  const what = () => new Error(`it did not respond within ${LIST_TIMEOUT_MS / 1_000} seconds`);
  return withTimeout(ports.clock, { what, timeoutMs: LIST_TIMEOUT_MS, signal }, async (inner) => {
    const local = localLogs(ports, nodeId);
    return local?.list(services, inner) ?? callNode(targetOf(ports, nodeId), logListMethod, services, inner);
  });
}

/** Yields the messages of a scan, except for the last. A batch can be empty. It throws unless the scan is complete. */
export async function* scanLogs(
  ports: NodePorts,
  nodeId: NodeId,
  scan: LogScan,
  signal: AbortSignal,
): AsyncGenerator<Exclude<ScanMessage, { kind: 'end' }>[]> {
  const finished = new AbortController();
  const stopped = AbortSignal.any([signal, finished.signal]);
  const local = localLogs(ports, nodeId)?.scan(scan, stopped);
  const batches = local
    ? decodeMessages(local, logScanMethod, scan)
    : streamFromNode(targetOf(ports, nodeId), logScanMethod, scan, stopped);
  // An abort must also release a scan whose reader has stopped reading.
  const release = () => void Promise.allSettled([batches.return(undefined)]);
  stopped.addEventListener('abort', release, { once: true });
  const limit = { what: () => new Error('it has stopped responding'), timeoutMs: SILENCE_TIMEOUT_MS, signal };
  try {
    for (;;) {
      const next = await withTimeout(ports.clock, limit, () => batches.next());
      if (next.done) throw new Error('its response has ended early');
      const messages = next.value;
      yield messages.flatMap((message) => (isEnd(message) ? [] : [message]));
      const end = messages.find(isEnd);
      if (end?.error !== undefined) throw new Error(end.error);
      if (end !== undefined) return;
    }
  } finally {
    finished.abort();
  }
}

const isEnd = (message: ScanMessage): message is Extract<ScanMessage, { kind: 'end' }> =>
  'kind' in message && message.kind === 'end';

function localLogs({ swarm, taskLogs }: NodePorts, nodeId: NodeId) {
  const membership = swarm.membership();
  return 'nodeId' in membership && membership.nodeId === nodeId ? taskLogs : undefined;
}

function targetOf({ swarm, tunnels, clock }: NodePorts, nodeId: NodeId): NodeTarget {
  const node = requireManager(swarm).view().get('node', nodeId);
  if (node === undefined || tunnels === undefined) throw new Error('it is not in the swarm');
  if (node.Status.State === 'down') throw new Error('it is down');
  return { clock, openTunnel: (signal) => tunnels.openTunnel(node, signal) };
}

function toMessage(value: unknown, logCount: number): ScanMessage | undefined {
  const isLog = (log: unknown): log is number => Number.isInteger(log) && Number(log) >= 0 && Number(log) < logCount;
  if (Array.isArray(value)) {
    const [log, at, stream, text] = value as unknown[];
    const hasTime = typeof at === 'string' && TIME.test(at);
    // With a line break, a node could imitate the lines of other tasks.
    const hasText = typeof text === 'string' && !text.includes('\n');
    if (isLog(log) && hasTime && (stream === 'stdout' || stream === 'stderr') && hasText)
      return [log, at, stream, text];
  } else if (typeof value === 'object' && value !== null) {
    const { kind, log, reason, error, before } = value as Record<string, unknown>;
    if (kind === 'problem') return { kind, ...(isLog(log) && { log }), reason: nodeReason(reason) };
    if (kind === 'cut' && isLog(log) && typeof before === 'string' && TIME.test(before)) return { kind, log, before };
    if (kind === 'complete' && isLog(log)) return { kind, log };
    if (kind === 'end') return { kind, ...(error !== undefined && { error: nodeReason(error) }) };
  }
  return undefined;
}
