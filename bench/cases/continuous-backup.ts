import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fetchApi } from '../../src/client/index.ts';
import { v1 } from '../../src/contract/index.ts';
import { commandsOn } from '../../test/support/backups.ts';
import { succeed } from '../../test/support/command.ts';
import { cpuMsWithChildren } from '../../test/support/cpu-time.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const NAME = 'continuous-backup';
const FILE_MIB = 256;
/** Each interval overwrites this many pages of 8 KiB, at different places. */
const PAGES = 100;
const PAGE_BYTES = 8_192;

const overwrite = (round: number) =>
  `for page in $(seq ${PAGES}); do dd if=/dev/urandom of=/data/file0 bs=${PAGE_BYTES} count=1 seek=$((page * 300 + ${round})) conv=notrunc status=none; done`;

export const bench: Bench = {
  name: NAME,
  description:
    'The CPU time of an interval of a continuous backup beside an idle one, and its upload beside its changes',
  async *run({ quick, progress, signal }) {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-continuous-'));
    const swarm = await LabSwarm.up('bench-continuous', { managers: 1, workers: 0, heartbeat: 'long' });
    try {
      const socket = swarm.socketOf('node1');
      const { docker, ruche } = commandsOn(() => socket);
      const options = '--no-resolve-image --stop-signal SIGKILL --label ruche.backup.schedule=10s';
      await docker(`service create ${options} --name db --mount src=data,dst=/data busybox sleep 1d`);
      const files = quick ? 1 : 20;
      progress(`writing ${files * FILE_MIB} MiB`);
      for (let file = 0; file < files; file++)
        await ruche(`exec -n db dd if=/dev/urandom of=/data/file${file} bs=1M count=${FILE_MIB} conv=fsync`);
      await writeFile(join(directory, 'password'), 'correct horse battery');
      await ruche(`backup repository set ${directory}/repository --password-file ${directory}/password`);

      const nextInterval = async () => {
        const since = Date.now();
        const savedUntil = async () =>
          (await fetchApi(socket, v1('GET /backups'))).find(({ Name }) => Name === 'db')?.SavedUntil ?? '';
        while (!(Date.parse(await savedUntil()) > since)) await sleep(1_000, undefined, { signal });
      };
      const repositoryBytes = async () => {
        const sizes = await succeed('find', [`${directory}/repository`, '-type', 'f', '-printf', '%s\n']);
        return sizes.split('\n').reduce((sum, size) => sum + Number(size), 0);
      };
      const daemon = await swarm.daemonPid('node1');
      const measure = async (script: string | undefined) => {
        if (script !== undefined) await ruche('exec -n db sh -c', [script]);
        const [cpuMs, bytes] = [cpuMsWithChildren(daemon), await repositoryBytes()];
        await nextInterval();
        return { cpuMs: cpuMsWithChildren(daemon) - cpuMs, bytes: (await repositoryBytes()) - bytes };
      };
      progress('storing the full link');
      for (let count = 0; count < 3; count++) await nextInterval();
      progress('measuring intervals');
      const length = quick ? 2 : 8;
      const busy = await Array.fromAsync({ length }, (_, round) => measure(overwrite(round)));
      const idle = await Array.fromAsync({ length }, () => measure(undefined));

      const size = `${files * FILE_MIB} MiB`;
      const cpuOf = (samples: typeof busy) => samples.map(({ cpuMs }) => cpuMs);
      const bytesOf = (samples: typeof busy) => samples.map(({ bytes }) => bytes);
      yield summarize({ bench: NAME, case: `CPU time with ${size}`, unit: 'ms' }, cpuOf(busy), cpuOf(idle));
      const changedBytes = busy.map(() => PAGES * PAGE_BYTES);
      yield summarize(
        { bench: NAME, case: 'upload, beside the changed blocks', unit: 'B' },
        bytesOf(busy),
        changedBytes,
      );
      yield summarize({ bench: NAME, case: 'upload of an idle interval', unit: 'B' }, bytesOf(idle));
    } finally {
      await swarm.down();
      await rm(directory, { recursive: true });
    }
  },
};
