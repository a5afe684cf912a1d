import { readdirSync, readFileSync } from 'node:fs';
import { until } from './command.ts';
import { ifThere } from './leftovers.ts';

/**
 * Sends SIGSTOP and resolves once all threads of the process stand still. The signal goes to one of them, and until that one has had
 * its turn on a processor the others work on: on a busy machine long enough to answer a request, or half of it.
 */
export async function halt(pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  const threads = `/proc/${pid}/task`;
  const standsStill = (thread: string) => {
    const status = ifThere(() => readFileSync(`${threads}/${thread}/status`, 'utf8'));
    return status === undefined || /^State:\s+[TZ]/m.test(status);
  };
  await until(`process ${pid} stands still`, async () => readdirSync(threads).every(standsStill));
}
