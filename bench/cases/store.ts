import { randomBytes } from 'node:crypto';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assert, type Clock } from '../../src/base/index.ts';
import { bootstrap, type Manager, startManager } from '../../src/manager/index.ts';
import { type ClusterId, type NodeId, newId, type Task } from '../../src/model/index.ts';
import { type Change, decodeEntry, encodeEntry, Store, snapshotSlices } from '../../src/store/index.ts';
import { DATA_KEY_BYTES, openLog, openNodeDisk } from '../../src/wal/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { MemoryLog, MemoryWal, startLocalRaft, type TestLogOptions } from '../../test/support/replication/fixtures.ts';
import { clusterObject, nodeObject, put, serviceObject, taskObject } from '../../test/support/store/fixtures.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const NODES = 1_000;
const SERVICES = 100;

/** Measures the store's apply, snapshot and lookup operations, and proposals through the Raft log and the disk. */
export const bench: Bench = {
  name: 'store',
  description: `store operations with ${NODES} nodes and 100000 tasks (20000 with --quick), and proposals to a manager, in ms`,
  async *run({ quick, only, progress, signal }) {
    const isSelected = (name: string) => (only === undefined || name.includes(only)) && !signal.aborted;
    const results = inMemory(quick ? 20_000 : 100_000, progress);
    for (const result of results) if (isSelected(result.case)) yield result;
    if (isSelected('propose in memory')) yield await proposeInMemory(quick ? 500 : 5_000);
    if (isSelected('propose on disk')) yield await proposeOnDisk(quick ? 200 : 1_000, signal);
  },
};

const toResult = (name: string, samples: readonly number[], baseline?: readonly number[]): Result =>
  summarize({ bench: 'store', case: name, unit: 'ms' }, samples, baseline);

function* inMemory(tasks: number, progress: (text: string) => void): Generator<Result> {
  progress('filling the store');
  const { store, ids, applyTimes } = fillStore(tasks);
  yield toResult('apply 200 new tasks', applyTimes);
  const status = (round: number): number => {
    const task = store.get('task', ids[(round * 31) % ids.length] ?? '');
    assert(task !== undefined, 'there is a task for each round');
    const object: Task = { ...task, Status: { ...task.Status, Message: `round ${round}` } };
    return timeApply(store, [put('task', object)]);
  };
  yield toResult('apply 1 status', repeat(2_000, status));
  yield toResult(
    'freeze for a snapshot',
    repeat(20, () => time(() => store.capture())),
  );
  yield toResult('snapshot chunk', sliceTimes(store));
  const prefix = (round: number) => time(() => store.byIdPrefix('task', (ids[round] ?? '').slice(0, 8)));
  yield toResult('look up by prefix', repeat(2_000, prefix));
}

function fillStore(tasks: number) {
  const random = new SeededRandom(1);
  const store = new Store();
  const nodes = Array.from({ length: NODES }, () => newId(random));
  const services = Array.from({ length: SERVICES }, () => newId(random));
  timeApply(store, [{ kind: 'put', table: 'cluster', object: clusterObject() }]);
  for (let from = 0; from < NODES; from += 200)
    timeApply(
      store,
      nodes.slice(from, from + 200).map((id) => put('node', nodeObject({ id }))),
    );
  timeApply(
    store,
    services.map((id) => put('service', serviceObject({ id }))),
  );
  const ids = Array.from({ length: tasks }, () => newId(random));
  const applyTimes: number[] = [];
  for (let from = 0; from < tasks; from += 200) {
    const changes = ids.slice(from, from + 200).map((id, at) => {
      const number = from + at;
      const [service, node] = [services[number % SERVICES], nodes[number % NODES]];
      assert(service !== undefined && node !== undefined, 'the service and node lists are complete');
      const slot = Math.floor(number / SERVICES) + 1;
      return put('task', taskObject(store, { id, service, slot, node, state: 'running' }));
    });
    applyTimes.push(timeApply(store, changes));
  }
  return { store, ids, applyTimes };
}

/**
 * Applies changes after a round trip through the log codec. Returns the time of the apply step only, in milliseconds.
 */
function timeApply(store: Store, changes: readonly Change[]): number {
  const transactions = [{ preconditions: [], changes }];
  const entry = decodeEntry(encodeEntry({ version: 1, epoch: 1, storeTime: store.storeTime + 1, transactions }));
  return time(() => store.apply(store.index + 1, entry));
}

function sliceTimes(store: Store): number[] {
  const slices = snapshotSlices(store.capture());
  const times: number[] = [];
  for (let done = false; !done;) {
    times.push(
      time(() => {
        done = slices.next().done === true;
      }),
    );
  }
  return times;
}

async function proposeInMemory(rounds: number): Promise<Result> {
  const wal = new MemoryWal();
  const manager = await startManagerWithLog({ wal, recovered: wal.recovered() });
  const samples: number[] = [];
  for (let round = 0; round < rounds; round++) samples.push(await timed(() => createService(manager, round)));
  await manager.stop();
  return toResult('propose in memory', samples);
}

/** Measures proposals on disk. The baseline is a write of the same size followed by fdatasync. */
async function proposeOnDisk(rounds: number, signal: AbortSignal): Promise<Result> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-store-'));
  const file = await open(join(directory, 'baseline'), 'w');
  try {
    const disk = await openNodeDisk(join(directory, 'log'));
    const onFatal = (error: Error) => {
      throw error;
    };
    const dataKey = randomBytes(DATA_KEY_BYTES);
    const { log, recovered } = await openLog({ disk, dataKey, randomBytes: (length) => randomBytes(length), onFatal });
    const manager = await startManagerWithLog({ wal: log, recovered });
    const block = randomBytes(1_024);
    await file.write(Buffer.alloc(rounds * block.length * 2));
    await file.sync();
    let round = 0;
    const measure = () => timed(() => createService(manager, round++));
    const baseline = () =>
      timed(async () => {
        await file.write(block, 0, block.length, round * block.length);
        await file.datasync();
      });
    const { samples, baseline: baselines } = await alternate(rounds, { measure, baseline }, signal);
    await manager.stop();
    return toResult('propose on disk', samples, baselines);
  } finally {
    await file.close();
    await rm(directory, { recursive: true, force: true });
  }
}

/** Creates a service as the API does. It has zero replicas, so that only the write is measured. */
async function createService(manager: Manager, round: number): Promise<void> {
  const outcome = await manager.update(() => ({
    preconditions: [{ kind: 'nameFree', table: 'service', name: `web${round}` }],
    changes: [put('service', serviceObject({ id: `service${round}`, name: `web${round}`, replicas: 0 }))],
  }));
  assert(outcome.applied, 'the service name is not in use');
}

function startManagerWithLog(log: Pick<TestLogOptions, 'wal' | 'recovered'>): Promise<Manager> {
  const clock: Clock = {
    now: () => Date.now(),
    after: (delayMs, wake) => {
      const timer = setTimeout(wake, delayMs);
      return () => clearTimeout(timer);
    },
  };
  const random = new SeededRandom(2);
  const empty = { TrustRoot: '', CertIssuerSubject: '', CertIssuerPublicKey: '' };
  return startManager({
    channel: startLocalRaft({ ...log, clock, random }),
    nodeId: 'node' as NodeId,
    bootstrap: bootstrap({
      request: {},
      clusterId: 'cluster' as ClusterId,
      nodeId: 'node' as NodeId,
      authority: { rootCertificate: '', rootKey: '', workerJoinToken: '', managerJoinToken: '', tlsInfo: empty },
      managerAddress: '127.0.0.1:2377',
      nodeAddress: '127.0.0.1',
    }),
    clock,
    random,
    log: new MemoryLog(),
    onFatal: (error) => {
      throw error;
    },
  });
}

function time(work: () => unknown): number {
  const startedAt = performance.now();
  work();
  return performance.now() - startedAt;
}

const repeat = (rounds: number, measure: (round: number) => number) =>
  Array.from({ length: rounds }, (_, round) => measure(round));
