import { readdirSync, readFileSync } from 'node:fs';
import { waitFor } from './command.ts';
import { readIfExists } from './leftovers.ts';

/**
 * Sends SIGSTOP and resolves once all threads of the process have stopped. The signal is delivered to one thread, and
 * the others keep running until that thread is scheduled. On a busy host, that is long enough to serve all or part of a
 * request.
 */
export async function suspendProcess(pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  const threads = `/proc/${pid}/task`;
  const isStopped = (thread: string) => {
    const status = readIfExists(() => readFileSync(`${threads}/${thread}/status`, 'utf8'));
    return status === undefined || /^State:\s+[TZ]/m.test(status);
  };
  await waitFor(`process ${pid} is stopped`, async () => readdirSync(threads).every(isStopped));
}
