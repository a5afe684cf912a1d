import { RucheError } from '../../base/index.ts';
import { type Manager, managerError } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { type LogRecord, type Peers, rpcError, type TaskLogsRequest, taskLogs } from '../../rpc/index.ts';

/** Lets other managers read the output of tasks whose nodes have their sessions here. */
export function serveTaskOutput(peers: Peers, manager: () => Pick<Manager, 'dispatcher'> | undefined): void {
  peers.accept(taskLogs, async (stream, { nodeId, taskId, options }) => {
    const holder = manager();
    if (holder === undefined) throw managerError('node-logs-unavailable', { nodeId });
    const reading = new AbortController();
    stream.closed.then((why) => reading.abort(why ?? rpcError('stream-ended', { name: taskLogs.name })));
    const records = holder.dispatcher.taskLogs(nodeId, taskId, options, reading.signal);
    for await (const record of records) await stream.send({ records: [record] });
    stream.end();
  });
}

/** The output of a task whose node has its session with another manager. Nothing is read ahead of what is taken but a window. */
export async function* remoteTaskOutput(
  peers: Peers,
  holder: NodeId,
  request: TaskLogsRequest,
  signal: AbortSignal,
): AsyncGenerator<LogRecord> {
  const stream = await peers.open(holder, taskLogs, request, { signal });
  const abort = (): void => stream.reset(rpcError('stream-ended', { name: taskLogs.name }));
  signal.addEventListener('abort', abort, { once: true });
  try {
    for await (const { records } of stream) yield* records;
    stream.end();
  } catch (error) {
    signal.throwIfAborted();
    throw error instanceof RucheError ? error : managerError('node-logs-unavailable', { cause: error, ...request });
  } finally {
    signal.removeEventListener('abort', abort);
    abort();
  }
}
