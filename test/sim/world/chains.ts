import { type Clock, type Random, RucheError, sleep } from '../../../src/base/index.ts';
import {
  ChainGraph,
  type ChainRunnerOptions,
  type Link,
  linkTags,
  listStates,
  parseLink,
  recordIdOf,
  volumeDataError,
  volumeStateId,
} from '../../../src/volumes/index.ts';
import { withProbability } from '../virtual/index.ts';
import type { CallVolumes } from './standby.ts';

/** An hour lasts this long, so that a run has hourly links, new chains and expiries. */
export const SIMULATED_HOUR_MS = 30_000;
const MAX_UPLOAD_MS = 3_000;
const OUTAGE_PROBABILITY = 0.1;

/** Stands in for the output of `btrfs send`. A difference is a list of the entries after a common start. */
interface Stream {
  readonly name: string;
  readonly parent: string | undefined;
  readonly commonLength: number;
  readonly added: readonly number[];
  /** What the snapshot had. Only the invariant may read this. */
  readonly original: readonly number[];
}

/** The links in the simulated repository. The tags, the graph and the retention are the real ones. */
export class ChainRepository {
  readonly #contents = new Map<Link, readonly Stream[]>();
  /** It rises with each change. */
  version = 0;
  expiries = 0;

  get graph(): ChainGraph {
    return new ChainGraph([...this.#contents.keys()]);
  }

  list() {
    return listStates(this.graph, () => 1);
  }

  add(link: Link, streams: readonly Stream[]): void {
    this.#contents.set(link, streams);
    this.version++;
  }

  remove(ids: readonly string[]): void {
    for (const link of this.#contents.keys()) if (ids.includes(link.ID)) this.#contents.delete(link);
    this.expiries++;
    this.version++;
  }

  /** Applies the streams of a listed state in order, as `btrfs receive` does. It throws if one does not fit. */
  receive(id: string, graph = this.graph): { entries: readonly number[]; original: readonly number[] } {
    for (const link of graph.restorable) {
      const wanted = link.streams.find((stream) => volumeStateId(link, stream) === id);
      if (wanted === undefined) continue;
      let received: { name?: string; entries: readonly number[]; original: readonly number[] } = {
        entries: [],
        original: [],
      };
      for (const each of graph.pathTo(link.state)) {
        const index = each.streams.findIndex((stream) => recordIdOf(stream) === recordIdOf(wanted));
        const stream = this.#contents.get(each)?.[index];
        if (stream === undefined || stream.name !== each.streams[index]?.snapshotId || stream.parent !== received.name)
          throw new Error(`the stream of state ${each.state} does not continue ${received.name}`);
        const entries = [...received.entries.slice(0, stream.commonLength), ...stream.added];
        received = { name: stream.name, entries, original: stream.original };
      }
      return received;
    }
    throw volumeDataError('backup-chain-incomplete', { id });
  }
}

/** Stands in for btrfs, the tunnels and restic. The leader's `ChainRunner` is the real one. */
export function simulatedChainIo(
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  callVolumes: CallVolumes,
  repository: ChainRepository,
): Pick<ChainRunnerOptions, 'restic' | 'lock' | 'transport'> {
  const call: CallVolumes = (nodeId, signal, work) =>
    callVolumes(nodeId, signal, work).catch((error: unknown) => {
      const isOfNode = error instanceof RucheError && error.code.startsWith('volume-operation-');
      throw isOfNode ? volumeDataError('volume-node-failed', { node: nodeId, reason: error.message }) : error;
    });
  const reachStorage = async (signal: AbortSignal) => {
    await sleep(clock, 1 + random.below(MAX_UPLOAD_MS), signal);
    signal.throwIfAborted();
    if (withProbability(random, OUTAGE_PROBABILITY))
      throw volumeDataError('restic-failed', { command: 'backup', node: 'the leader', reason: 'the storage is down' });
  };
  const access = { Location: '/backups', Credentials: { Password: 'x' } };
  return {
    // Nothing excludes a link during an expiry, as with the link of a former leader.
    lock: {
      shared: (work) => work(),
      briefly: (work) => work(),
      exclusive: (_signal, run) => run(access),
      requireUnlocked: async () => undefined,
    },
    transport: {
      check: (nodeId, volumes, signal) =>
        call(nodeId, signal, (data) => Array.fromAsync(volumes, (volume) => data.check(volume, signal))),
      takeSnapshots: (nodeId, group, _reason, signal) => call(nodeId, signal, (data) => data.takeIfChanged(group)),
      measureSnapshot: (nodeId, id, signal) => call(nodeId, signal, ({ pool }) => pool.require(id).entries.length),
      holdSnapshots: (nodeId, ids, signal) =>
        call(nodeId, signal, ({ pool }) => {
          for (const id of ids) pool.require(id);
          return { [Symbol.dispose]: () => undefined };
        }),
      async *sendSnapshot(nodeId, name, parent, signal) {
        const stream = await call(nodeId, signal, ({ pool }): Stream => {
          pool.requireIo('read');
          const { entries: original } = pool.require(name);
          const before = parent === undefined ? [] : pool.require(parent).entries;
          const firstChange = before.findIndex((entry, at) => entry !== original[at]);
          const commonLength = firstChange < 0 ? before.length : firstChange;
          return { name, parent, commonLength, added: original.slice(commonLength), original };
        });
        yield Buffer.from(JSON.stringify(stream));
      },
    },
    restic: {
      async storeLink(_access, origin, content, signal) {
        const streams = await Array.fromAsync(content, (chunk): Stream => JSON.parse(Buffer.from(chunk).toString()));
        await reachStorage(signal);
        const id = `link${repository.version}`;
        const link = parseLink({ id, time: origin.Time, hostname: origin.NodeID, paths: [], tags: linkTags(origin) });
        if (link === undefined) throw new Error(`the tags of a link are invalid: ${linkTags(origin)}`);
        repository.add(link, streams);
        // The response can be lost too.
        await reachStorage(signal);
        return id;
      },
      async listLinks(_access, signal) {
        const links = [...repository.graph.links];
        await reachStorage(signal);
        return { links, archives: [] };
      },
      async remove(_access, ids, signal) {
        await reachStorage(signal);
        repository.remove(ids);
        return 0;
      },
    },
  };
}
