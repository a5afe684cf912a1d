import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ApiPorts, createApi } from '../../../src/api/index.ts';
import type { Clock, Random } from '../../../src/base/index.ts';
import { type NodeId, timestamp } from '../../../src/model/index.ts';
import type { Store } from '../../../src/store/index.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { MemoryManager } from './memory-manager.ts';
import { OneNodeSwarm } from './one-node-swarm.ts';
import { createRequester, type SendRequest } from './request.ts';
import { loggerOutput } from './scripted-node.ts';

/** The longest delay that a Node.js timer supports, in milliseconds. */
const MAX_TIMER_MS = 2 ** 31 - 1;

const wallClock: Clock = {
  now: () => Date.now(),
  after: (delayMs, wake) => {
    const timer = setTimeout(wake, Math.min(MAX_TIMER_MS, Math.max(0, delayMs)));
    return () => clearTimeout(timer);
  },
};

/**
 * Starts the API on a temporary socket, for a node that is not in a swarm. Logged warnings and errors are collected in
 * `faults`. If `store` is given, the node is a manager that serves that state and runs no control loops.
 */
export async function startApi(store?: Store): Promise<{
  readonly socket: string;
  readonly request: SendRequest;
  readonly faults: readonly string[];
  readonly stop: () => Promise<void>;
}> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-conformance-'));
  const socket = join(directory, 'api.sock');
  // Use a fixed seed. The recording looks up names as short as `ov`, which could match the prefix of a random ID.
  const random = new SeededRandom(1);
  const swarm = new OneNodeSwarm(wallClock, random, 'vm');
  if (store !== undefined) {
    const manager = new MemoryManager(wallClock, random, 'manager' as NodeId, store);
    manager.stop();
    swarm.manager = () => manager;
  }
  const faults: string[] = [];
  const api = createApi(createPorts(swarm, random, faults));
  await api.listen({ kind: 'unix', path: socket });
  const stop = async () => {
    await swarm.leave();
    await api.close(0);
    await rm(directory, { recursive: true });
  };
  return { socket, request: createRequester(socket), faults, stop };
}

export function createPorts(swarm: OneNodeSwarm, random: Random, faults: string[]): ApiPorts {
  const recordFault = (fields: Readonly<Record<string, unknown>>, event: string) => {
    const { error } = fields;
    faults.push(`${event}: ${error instanceof Error ? error.stack : JSON.stringify(fields)}`);
  };
  return {
    clock: wallClock,
    random,
    log: { warn: recordFault, error: recordFault },
    swarm,
    backup: () => Promise.reject(new Error('backup is not supported by the conformance harness')),
    logs: {
      async *taskLogs(task, options, signal) {
        if (!options.follow && task.Status.State === 'new') return;
        const selectedLines = loggerOutput.filter(({ stream }) => options[stream]);
        const tailLines =
          options.tail === undefined ? selectedLines : selectedLines.slice(selectedLines.length - options.tail);
        for (const { stream, text } of tailLines)
          yield [{ stream, at: timestamp(Date.now()), bytes: Buffer.from(text) }];
        if (options.follow) await new Promise((resolve) => signal.addEventListener('abort', resolve));
      },
    },
    usage: { queryUsage: () => Promise.reject(new Error('the conformance harness samples no usage')) },
    engineInfo: {
      info: async () => ({ Name: 'vm' }),
      version: () => ({
        version: '0.0.0',
        gitCommit: 'unknown',
        buildTime: '2026-01-01T00:00:00Z',
        kernelVersion: '6.1.0',
        arch: 'amd64',
        runtime: 'node',
        components: [],
      }),
    },
  };
}
