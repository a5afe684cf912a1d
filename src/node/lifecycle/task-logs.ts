import { RucheError } from '../../base/index.ts';
import { type Manager, managerError } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { type LogRecord, type Peers, rpcError, type TaskLogsRequest, taskLogs } from '../../rpc/index.ts';

/** Serves task logs to other managers, for nodes whose sessions this manager owns. */
export function serveTaskLogs(peers: Peers, manager: () => Pick<Manager, 'dispatcher'> | undefined): void {
  peers.handleStream(taskLogs, async (stream, { nodeId, taskId, options }) => {
    const sessionOwner = manager();
    if (sessionOwner === undefined) throw managerError('node-logs-unavailable', { nodeId });
    const controller = new AbortController();
    void stream.closed.then((reason) => controller.abort(reason ?? rpcError('stream-ended', { name: taskLogs.name })));
    const batches = sessionOwner.dispatcher.taskLogs(nodeId, taskId, options, controller.signal);
    for await (const records of batches) await stream.send({ records });
    stream.end();
  });
}

/** Streams task logs through the manager that owns the node's session. Flow control limits the read-ahead. */
export async function* remoteTaskLogs(
  peers: Peers,
  sessionOwner: NodeId,
  request: TaskLogsRequest,
  signal: AbortSignal,
): AsyncGenerator<readonly LogRecord[]> {
  const stream = await peers.open(sessionOwner, taskLogs, request, { signal });
  const abort = (): void => stream.reset(rpcError('stream-ended', { name: taskLogs.name }));
  signal.addEventListener('abort', abort, { once: true });
  try {
    for await (const { records } of stream) yield records;
    stream.end();
  } catch (error) {
    signal.throwIfAborted();
    throw error instanceof RucheError ? error : managerError('node-logs-unavailable', { cause: error, ...request });
  } finally {
    signal.removeEventListener('abort', abort);
    abort();
  }
}
