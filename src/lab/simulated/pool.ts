import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { machine } from 'node:os';
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { AgentLog } from '../../agent/index.ts';
import { Semaphore } from '../../base/index.ts';
import { newSigningRequest } from '../../ca/index.ts';
import type { NodeDescription, ServiceId } from '../../model/index.ts';
import { joinAt, type NodeEnvironment, rucheVersion } from '../../node/index.ts';
import { readIfExists } from '../../os/index.ts';
import { sharedRecordDecoder } from '../../rpc/index.ts';
import { type Pool, poolPaths, SIMULATED_LABEL, simulatedAddress, simulatedHostname } from '../plan/simulated.ts';
import { type SavedWorker, SimulatedWorker, type WorkerContext } from './worker.ts';

/** The number of workers that join at the same time. Real workers each have their own CPU, but these share one. */
const JOIN_CONCURRENCY = 16;

/**
 * The number of workers that start to connect in one event loop iteration. Hundreds of TLS handshakes in a row would
 * delay the heartbeats of all other workers in the process. Too few would make the workers of a failed manager return much
 * later than real ones, because an iteration of a busy process takes long.
 */
const CONNECTS_PER_ITERATION = 8;

/** The capacity of a simulated worker if the lab sets none. */
const DEFAULT_CPUS = 8;
const DEFAULT_MEMORY_BYTES = 32 * 1024 ** 3;

/** The content of a pool's configuration file. */
export interface PoolConfiguration extends Pick<Pool, 'first' | 'count'> {
  /** The `host:port` of each manager. The workers are spread across them when they join. */
  readonly managers: readonly string[];
  readonly token: string;
  readonly cpus: number;
  readonly memoryBytes: number;
}

/** The response of a pool's status socket. Counters start at zero when the process starts. */
export interface PoolStatus {
  readonly pid: number;
  /** The workers that have a session with a manager. */
  readonly connected: number;
  /** The workers whose node was removed from the swarm. */
  readonly removed: number;
  readonly sessionsOpened: number;
  readonly startedTasks: number;
  readonly runningTasks: number;
  /** The tasks that were stopped because the managers did not confirm their drain in time. */
  readonly undrainedTasks: number;
  /** The longest time from a task's shutdown until its worker learned that it was drained, in milliseconds. */
  readonly longestDrainMs: number;
  /** The size of the session messages that all workers have received, and the most that one worker has received. */
  readonly receivedBytes: number;
  readonly maxReceivedBytes: number;
  readonly receivedRecords: number;
  readonly receivedIngressRecords: number;
  /** How often a worker received the records of a network, other than ingress, that none of its tasks has used. */
  readonly foreignNetworks: number;
  /** The services whose endpoints were received on the ingress network. */
  readonly ingressServices: readonly ServiceId[];
}

export interface PoolEnvironment extends NodeEnvironment {
  readonly log: AgentLog;
  readonly version: string;
}

/**
 * Runs the simulated workers of one process. Workers that have joined before keep their identity. Resolves when all of
 * them have connected, and they then run until the process is killed.
 */
export async function runPool(directory: string, environment: PoolEnvironment): Promise<void> {
  const paths = poolPaths({ directory });
  const configuration: PoolConfiguration = JSON.parse(await readFile(paths.configuration, 'utf8'));
  const saved = parseSavedWorkers((await readIfExists(paths.identities)) ?? '');
  const connecting = new Semaphore(CONNECTS_PER_ITERATION);
  const context: WorkerContext = {
    ...environment,
    describe: (number) => describeWorker(number, configuration, environment.version),
    save: (worker) => appendFileSync(paths.identities, `${JSON.stringify(worker)}\n`, { mode: 0o600 }),
    waitToConnect: () => connecting.run(() => nextIteration()),
    ingressServices: new Set(),
    recordDecoder: sharedRecordDecoder(),
  };
  const workers: SimulatedWorker[] = [];
  const server = createServer((_request, response) => {
    // A busy process could close an idle connection just as the next request arrives on it.
    response.setHeader('connection', 'close').end(JSON.stringify(statusOf(workers, context)));
  });
  await once(server.listen(paths.socket), 'listening');
  // The workers share one key, because managers do not check for duplicates and generating keys would slow the start.
  const signing = await newSigningRequest();
  const numbers = Array.from({ length: configuration.count }, (_, index) => configuration.first + index).values();
  let rootCertificate: string | undefined;
  const startWorkers = async (): Promise<void> => {
    for (const number of numbers) {
      const known =
        saved.get(number) ?? (await join(number, { ...configuration, ...signing, rootCertificate }, context));
      // A saved root may have been rotated since.
      if (!saved.has(number)) rootCertificate = known.identity.rootCertificates?.[0];
      const worker = new SimulatedWorker(context, known);
      workers.push(worker);
      await worker.start();
    }
  };
  await Promise.all(Array.from({ length: JOIN_CONCURRENCY }, startWorkers));
}

/** Returns the last record of each worker. A final line without a newline was interrupted, so it is ignored. */
function parseSavedWorkers(text: string): ReadonlyMap<number, SavedWorker> {
  const lines = text.split('\n').slice(0, -1);
  return new Map(lines.map((line): SavedWorker => JSON.parse(line)).map((worker) => [worker.number, worker]));
}

async function join(
  number: number,
  options: PoolConfiguration & {
    readonly request: string;
    readonly privateKey: string;
    readonly rootCertificate: string | undefined;
  },
  context: WorkerContext,
): Promise<SavedWorker> {
  const { token, request, privateKey } = options;
  const message = {
    kind: 'join',
    version: 1,
    token,
    request,
    availability: 'active',
    description: context.describe(number),
    address: simulatedAddress(number),
  } as const;
  const address = options.managers[number % options.managers.length] ?? '';
  const joined = await joinAt(context, { ...options, address }, message, new AbortController().signal);
  const { nodeId, certificate, rootCertificates, managers } = joined;
  const worker = { number, identity: { nodeId, certificate, privateKey, rootCertificates }, managers };
  context.save(worker);
  return worker;
}

function describeWorker(number: number, { cpus, memoryBytes }: PoolConfiguration, version: string): NodeDescription {
  return {
    Hostname: simulatedHostname(number),
    Platform: { Architecture: machine(), OS: 'linux' },
    Resources: { NanoCPUs: Math.round((cpus || DEFAULT_CPUS) * 1e9), MemoryBytes: memoryBytes || DEFAULT_MEMORY_BYTES },
    Engine: { EngineVersion: 'simulated', Labels: { [SIMULATED_LABEL]: 'true' } },
    Internal: { Ruche: rucheVersion(version) },
  };
}

function statusOf(workers: readonly SimulatedWorker[], { ingressServices }: WorkerContext): PoolStatus {
  const sum = (value: (worker: SimulatedWorker) => number) => workers.reduce((total, one) => total + value(one), 0);
  return {
    pid: process.pid,
    connected: workers.filter(({ state }) => state === 'connected').length,
    removed: workers.filter(({ state }) => state === 'removed').length,
    sessionsOpened: sum(({ sessionCount }) => sessionCount),
    startedTasks: sum(({ tasks }) => tasks.startedCount),
    runningTasks: sum(({ tasks }) => tasks.runningCount),
    undrainedTasks: sum(({ tasks }) => tasks.undrainedCount),
    longestDrainMs: Math.max(0, ...workers.map(({ tasks }) => tasks.longestDrainMs)),
    receivedBytes: sum(({ receivedBytes }) => receivedBytes),
    maxReceivedBytes: Math.max(0, ...workers.map(({ receivedBytes }) => receivedBytes)),
    receivedRecords: sum(({ kernel }) => kernel.recordCount),
    receivedIngressRecords: sum(({ kernel }) => kernel.ingressRecordCount),
    foreignNetworks: sum(({ kernel }) => kernel.foreignNetworkCount),
    ingressServices: [...ingressServices],
  };
}
