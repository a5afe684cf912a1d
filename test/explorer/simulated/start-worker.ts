/** Starts the processes that play scenarios on simulated clusters. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Result } from '../episode.ts';
import type { WorkerRequest } from './worker.ts';

export interface Worker extends Disposable {
  play(request: WorkerRequest): Promise<Result>;
}

export function startWorker(): Worker {
  const child = fork(join(import.meta.dirname, 'worker.ts'), { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  const exited = new AbortController();
  child.once('exit', () => exited.abort(new Error('a worker of the explorer has exited')));
  return {
    async play(request) {
      child.send(request);
      const [result] = await once(child, 'message', { signal: exited.signal });
      return result;
    },
    [Symbol.dispose]: () => void child.kill(),
  };
}
