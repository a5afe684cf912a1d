import { assert, type Cancel, type Clock } from '../../../src/base/index.ts';
import { createLoops, serviceLoops } from '../../../src/control/index.ts';
import { type Manager, startManager } from '../../../src/manager/index.ts';
import type { RunningComponent } from '../../../src/node/index.ts';
import { type ClientMessage, localChannel, RaftServer, type ServerMessage } from '../../../src/replication/index.ts';
import { managerLoad } from '../../../src/rpc/index.ts';
import { openLog, type WriteAheadLog } from '../../../src/wal/index.ts';
import { createClock, type Process } from '../virtual/index.ts';
import type { DaemonOptions } from './daemon.ts';
import type { Backup } from './host.ts';
import { simulatedJobs } from './leader-jobs.ts';
import { TimedDisk } from './timed-disk.ts';

/** WAL segments are small, so that a run of a few minutes rotates through many of them. */
const SEGMENT_BYTES = 32_768;

/** Chunks are small, so that a node's assignments span several messages. */
const MAX_CHUNK_TASKS = 3;

const DATA_KEY = new Uint8Array(32).fill(3);

/** The delay between attempts to catch up with the leader, as in `ManagerComponent`. */
const CATCH_UP_RETRY_MS = 200;

export interface SimulatedComponentOptions extends Omit<DaemonOptions, 'onRemoved'> {
  readonly process: Process;
  readonly raftThread: Process;
  readonly clock: Clock;
  /** Called when this manager has been removed from the Raft cluster. */
  readonly onRemoved: () => void;
  readonly onCurrent: () => void;
}

/** The counterpart of `ManagerComponent`. It runs the real manager and Raft server on a simulated disk and network. */
export class SimulatedComponent implements RunningComponent {
  /** Whether the store is up to date with the cluster. */
  isCurrent = false;
  /** The manager, from its start until the Raft thread has exited. */
  running: Manager | undefined;
  readonly #options: SimulatedComponentOptions;
  #manager: Manager | undefined;
  #isStopping = false;
  #cancelCatchUp: Cancel = () => undefined;

  constructor(options: SimulatedComponentOptions) {
    this.#options = options;
  }

  get manager(): Manager {
    assert(this.#manager !== undefined, 'the manager has not started');
    return this.#manager;
  }

  async start(): Promise<void> {
    const { host, random, seams, bootstrap, log, network, calls, onRemoved, onFatal, onQuarantined } = this.#options;
    const { process, raftThread, clock } = this.#options;
    const endpoint = { process, link: host.link, manager: () => this.running };
    const [channel, raftEnd] = localChannel<ClientMessage, ServerMessage>(process.nextTick, raftThread.nextTick);
    await this.#startRaft(raftEnd);
    const jobEnvironment = { nodeId: host.nodeId, clock, random };
    const volumeIo = this.#options.data.leaderIo(jobEnvironment, () => this.manager, seams);
    const jobs = simulatedJobs(
      jobEnvironment,
      volumeIo,
      (ids, signal) => this.manager.waitForNetworks(ids, signal),
      host.installed?.leaderIo,
    );
    const manager = await startManager({
      nodeId: host.nodeId,
      runs: host.version,
      channel,
      ...(bootstrap === undefined ? {} : { bootstrap }),
      ...(host.forceNewCluster && { forceNewClusterEpoch: host.forceNewCluster.epoch }),
      clock,
      random,
      log,
      onFatal,
      onRemoved,
      onQuarantined: ({ loop, key, error }) => onQuarantined(`${loop} ${key}`, error),
      nextTurn: process.nextTick,
      loops: seams.loops(createLoops(seams.serviceLoops(serviceLoops()))),
      jobs: seams.jobs(jobs, jobEnvironment),
      queryManager: seams.queryManager(calls.join(host.nodeId, endpoint)),
      queryLoad: (target) =>
        calls.call({ ...endpoint, clock }, target, managerLoad, undefined, async (other) => other.loadReport()),
      maxChunkTasks: MAX_CHUNK_TASKS,
      heartbeatMsPerNode: this.#options.heartbeatMsPerNode,
    });
    host.forceNewCluster = undefined;
    [this.#manager, this.running] = [manager, manager];
    this.#options.data.ioOfManager.set(manager, volumeIo);
    this.isCurrent = manager.leadership().role === 'leader';
    manager.onLeadership(({ role, leader }) => {
      this.#onLeadershipChange(manager);
      if (role === 'leader' || leader !== undefined || !this.isCurrent) return;
      this.isCurrent = false;
      void this.#catchUp();
    });
    network.listen(host.name, {
      process,
      link: host.link,
      accept: (connection, peer) => manager.acceptAgent(connection, { address: `${peer.name}.sim` }),
    });
    this.#onLeadershipChange(manager);
    void this.#catchUp();
  }

  /** A new certificate closes the Raft connections, which then reopen. */
  renew(isRenewed: boolean): void {
    if (isRenewed) this.#options.members.disconnect(this.#options.host.link);
  }

  /** Does nothing, because the simulated network finds managers by their IDs. */
  setManagers(): void {
    return;
  }

  async stop(): Promise<void> {
    const { host, network } = this.#options;
    this.#isStopping = true;
    this.#cancelCatchUp();
    network.unlisten(host.name);
    await this.manager.stop();
  }

  abort(): Promise<void> {
    return this.closeListener();
  }

  /** Ends the Raft thread. */
  closeListener(): Promise<void> {
    const { raftThread, members, onManagerExited } = this.#options;
    if (this.running !== undefined) onManagerExited(this.running);
    this.running = undefined;
    raftThread.kill();
    members.reset(raftThread);
    return Promise.resolve();
  }

  async #catchUp(): Promise<void> {
    const { clock, onCurrent } = this.#options;
    const [read] = await Promise.allSettled([this.manager.readBarrier()]);
    if (this.#isStopping) return;
    this.isCurrent = read.status === 'fulfilled';
    if (this.isCurrent) onCurrent();
    else this.#cancelCatchUp = clock.after(CATCH_UP_RETRY_MS, () => void this.#catchUp());
  }

  async #startRaft(channel: ReturnType<typeof localChannel<ClientMessage, ServerMessage>>[1]): Promise<void> {
    const { host, random, seams, bootstrap, log, members, raftThread, onFatal, onRecovered } = this.#options;
    const backup = host.forceNewCluster?.backup;
    // Discard any WAL left by an interrupted restore.
    if (backup !== undefined) host.deleteRaftLog();
    const disk = new TimedDisk(host.disk, raftThread, random, host.diskFaults);
    const randomBytes = (length: number) => random.bytes(length);
    const open = () => openLog({ disk, dataKey: DATA_KEY, segmentBytes: SEGMENT_BYTES, randomBytes, onFatal });
    if (backup !== undefined) await restore((await open()).log, backup);
    const opened = await open();
    if (opened.recovered.truncatedBytes > 0) onRecovered('torn WAL tail truncated');
    if (opened.recovered.snapshot !== undefined) onRecovered('snapshot restored');
    new RaftServer({
      channel,
      id: host.nodeId,
      wal: seams.wal(opened.log),
      recovered: seams.recovered(opened.recovered),
      transport: members.join(host.nodeId, raftThread, host.link),
      forceNewCluster: host.forceNewCluster !== undefined,
      shouldBootstrap: bootstrap !== undefined,
      clock: seams.clock(createClock(raftThread, host.createProcessWallClock())),
      random,
      log,
      nextTurn: raftThread.nextTick,
    });
  }

  #onLeadershipChange(manager: Manager): void {
    const { onServing, onLeading, onNotLeading } = this.#options;
    const { role, term } = manager.leadership();
    if (role !== 'leader') {
      onNotLeading(manager);
      return;
    }
    onLeading(term);
    onServing(manager);
  }
}

async function restore(log: WriteAheadLog, { index, chunks }: Backup): Promise<void> {
  const read = async function* () {
    yield* chunks;
  };
  await log.writeSnapshot({ index, term: 1 }, read(), index);
  await log.close();
}
