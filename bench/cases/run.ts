import { succeed } from '../../test/support/command.ts';
import { startDockerd } from '../../test/support/dockerd.ts';
import { createDaemonFixture } from '../../test/support/engines.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

/** Times the docker CLI against the built bundle and against dockerd. Each daemon has its own network namespace. */
export const bench: Bench = {
  name: 'run',
  description: '`docker run --rm busybox true` on the embedded engine, with dockerd as the baseline',
  async *run({ only = '', progress, quick, signal }) {
    const { daemon, dispose } = await createDaemonFixture('embedded', { network: await NetworkNamespace.create() });
    try {
      const dockerd = await startDockerd('bench');
      try {
        for (const network of ['bridge', 'none'].filter((name) => name.includes(only))) {
          progress(network);
          const runOn = (socket: string) => () =>
            timed(() =>
              succeed('docker', ['-H', `unix://${socket}`, 'run', '--rm', '--network', network, 'busybox', 'true']),
            );
          const pair = { measure: runOn(daemon.socket), baseline: runOn(dockerd.socket) };
          const { samples, baseline } = await alternate(quick ? 12 : 50, pair, signal);
          if (signal.aborted) return;
          yield summarize({ bench: 'run', case: network, unit: 'ms' }, samples, baseline);
        }
      } finally {
        await dockerd.stop();
      }
    } finally {
      await dispose();
    }
  },
};
