import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemEnvironment } from '../../src/daemon/system.ts';
import { compare, pack, unpack } from '../../src/volumes/host/archive.ts';
import { VolumePool } from '../../src/volumes/index.ts';
import { dataOf } from '../../src/volumes/pool/pooled-data.ts';
import { ChainHistory } from '../../test/support/chain-history.ts';
import { succeed } from '../../test/support/command.ts';
import { cpuMsWithChildren } from '../../test/support/cpu-time.ts';
import { type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const NAME = 'continuous-history';
/** The last state of a day has the longest way: a full link, 23 hourly ones and 59 others. */
const LONGEST_AFTER = 24 * 60;
const SAMPLES = 60;
const PAGES = 20;

export const bench: Bench = {
  name: NAME,
  description:
    'The cost of the last of 1,500 intervals of a continuous backup beside the first, and a restore of the longest chain beside an archive',
  async *run({ quick, progress, signal }) {
    await using cleanup = new AsyncDisposableStack();
    const stateDirectory = await mkdtemp(join(tmpdir(), 'ruche-bench-history-'));
    cleanup.defer(() => rm(stateDirectory, { recursive: true }));
    const configuration = { stateDirectory, volumePool: '', diskPressurePercent: 2, diskPressureBytes: 2 ** 30 };
    const log = { info: () => undefined, warn: () => undefined };
    const pool = await VolumePool.open({ ...systemEnvironment(), configuration, log });
    const sizeMib = quick ? 64 : 5_120;
    await pool.requireSpace(sizeMib * 2 ** 20);
    cleanup.defer(async () => void (await succeed('umount', [join(stateDirectory, 'pool')])));
    cleanup.defer(() => pool.close());
    const access = { Location: join(stateDirectory, 'repository'), Credentials: { Password: 'correct horse battery' } };
    const history = await ChainHistory.create(pool, stateDirectory, access);
    progress(`writing ${sizeMib} MiB`);
    await succeed('dd', ['if=/dev/urandom', `of=${history.data}/table`, 'bs=1M', `count=${sizeMib}`], {
      timeoutMs: 600_000,
    });

    const [intervals, longestAfter, samples] = quick ? [12, 10, 5] : [1_500, LONGEST_AFTER, SAMPLES];
    const costs: number[] = [];
    while (costs.length < intervals && !signal.aborted) {
      progress(`interval ${costs.length + 1} of ${intervals}`);
      await history.write(PAGES);
      const before = cpuMsWithChildren(process.pid);
      await history.runInterval(signal);
      costs.push(cpuMsWithChildren(process.pid) - before);
      if (costs.length === longestAfter) yield await compareRestores(history, pool, `${sizeMib} MiB`, signal);
    }
    const cpu = {
      bench: NAME,
      case: `CPU time after ${intervals} intervals`,
      unit: 'ms',
    } as const;
    yield summarize(cpu, costs.slice(-samples), costs.slice(1, samples + 1));
    const { links } = await history.restic.listLinks(access, signal);
    yield summarize({ bench: NAME, case: 'links in the repository', unit: 'objects' }, [links.length]);
  },
};

/** Each side lists the repository, and does what a restore does before it stops a task. Both results must have the live data. */
async function compareRestores(history: ChainHistory, pool: VolumePool, size: string, signal: AbortSignal) {
  const { restic, access, data, world } = history;
  const origin = { Kind: 'files', ClusterID: 'other', NodeID: 'node', Hostname: 'node', Volume: 'data' } as const;
  const Time = new Date(world.clock.now()).toISOString();
  await restic.store(access, { ...origin, Time }, pack(data, signal), signal);

  let [links, restored] = [0, ''];
  const verifyAndDelete = async () => {
    await compare(dataOf(restored), pack(data, signal), signal);
    await pool.deleteSubvolume(restored);
    await pool.inbox.sweep();
  };
  const chainMs = await timed(async () => {
    using received = await history.receiveNewest(signal);
    [links, restored] = [received.links, await pool.createSubvolume(received.subvolume)];
    await pool.flush();
  });
  await verifyAndDelete();
  const archiveMs = await timed(async () => {
    const archive = (await restic.list(access, signal)).find(({ Chain }) => Chain === undefined);
    if (archive === undefined) throw new Error('the repository has no archive');
    await pool.requireSpace(archive.SizeBytes);
    restored = await pool.createSubvolume();
    await mkdir(dataOf(restored));
    await unpack(dataOf(restored), restic.read(access, archive, signal), signal);
    await pool.flush();
    await compare(dataOf(restored), restic.read(access, archive, signal), signal);
  });
  await verifyAndDelete();
  const name = `restore of ${size} from ${links} links`;
  return summarize({ bench: NAME, case: name, unit: 'ms' }, [chainMs], [archiveMs]);
}
