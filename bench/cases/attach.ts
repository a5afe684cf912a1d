import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { succeed } from '../../test/support/command.ts';
import { startDockerd } from '../../test/support/dockerd.ts';
import { createDaemonFixture } from '../../test/support/engines.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const FILE_MB = 50;
const REPEATS = 8;

/** The data is random, like a compressed backup. The times include the start and the removal of the container. */
export const bench: Bench = {
  name: 'attach',
  description: 'the output of `docker run` on the embedded engine, with dockerd as the baseline',
  async *run({ only = '', progress, quick, signal }) {
    await using cleanup = new AsyncDisposableStack();
    const network = await NetworkNamespace.create();
    const { daemon, dispose } = await createDaemonFixture('embedded', { network });
    cleanup.defer(dispose);
    const dockerd = await startDockerd('bench', network);
    cleanup.defer(() => dockerd.stop());
    const file = join(daemon.directory, 'data');
    await writeFile(file, randomBytes(FILE_MB * 1e6));
    const run = (socket: string, flags: string, repeats: number) =>
      timed(async () => {
        const command = `cat /dev/null ${'/data '.repeat(repeats)}`;
        const line = `docker run --rm --network none -v ${file}:/data:ro ${flags} busybox ${command} | wc -c`;
        const bytes = await succeed('sh', ['-c', line], {
          env: { DOCKER_HOST: `unix://${socket}` },
          timeoutMs: 300_000,
        });
        if (Number(bytes) !== repeats * FILE_MB * 1e6) throw new Error(`${socket} delivered ${bytes} bytes`);
      });
    const rate = (flags: string) => async (socket: string) =>
      (REPEATS * FILE_MB * 1000) / (await run(socket, flags, REPEATS));
    const cases = [
      { name: 'output with a log', unit: 'MB/s', sample: rate('') },
      { name: 'output without a log', unit: 'MB/s', sample: rate('--log-driver none') },
      { name: 'run without output', unit: 'ms', sample: (socket: string) => run(socket, '', 0) },
    ] as const;
    for (const { name, unit, sample } of cases.filter((each) => each.name.includes(only))) {
      progress(name);
      const pair = { measure: () => sample(daemon.socket), baseline: () => sample(dockerd.socket) };
      const { samples, baseline } = await alternate(quick ? 3 : 10, pair, signal);
      if (signal.aborted) return;
      yield summarize({ bench: 'attach', case: name, unit }, samples, baseline);
    }
  },
};
