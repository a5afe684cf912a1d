import { apiCallOk } from '../../test/support/api-call.ts';
import { waitFor } from '../../test/support/command.ts';
import { type Dockerd, startDockerd } from '../../test/support/dockerd.ts';
import { createDaemonFixture } from '../../test/support/engines.ts';
import { startCollector } from '../../test/support/log-collector.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const LINES = 200_000;
/** The marker appears once in each record. The command spells it differently, because GELF records include the command. */
const MARKER = 'benchmark';
const SCRIPT = `yes bench''mark${'.'.repeat(90)} | head -n ${LINES}`;

export const bench: Bench = {
  name: 'logs',
  description: 'lines of 100 bytes per second from a container to a TCP collector; baseline: dockerd',
  async *run({ quick, only = '', progress, signal }) {
    const network = await NetworkNamespace.create();
    const fixture = await createDaemonFixture('embedded', { network });
    let dockerd: Dockerd | undefined;
    try {
      dockerd = await startDockerd('logs', network);
      const { socket } = dockerd;
      for (const driver of ['syslog', 'gelf', 'fluentd'].filter((name) => name.includes(only))) {
        progress(driver);
        const pair = {
          measure: () => shippingRate(network, fixture.daemon.socket, driver),
          baseline: () => shippingRate(network, socket, driver),
        };
        const { samples, baseline } = await alternate(quick ? 1 : 5, pair, signal);
        if (samples.length > 0) yield summarize({ bench: 'logs', case: driver, unit: '1/s' }, samples, baseline);
      }
    } finally {
      await dockerd?.stop();
      await fixture.dispose();
    }
  },
};

/** Measures from the request that starts the container until the collector has every line. */
async function shippingRate(network: NetworkNamespace, socket: string, Type: string): Promise<number> {
  let count = 0;
  let rest = '';
  const { address, stop } = await startCollector(network, 'tcp', (bytes) => {
    const blocks = (rest + bytes.toString('latin1')).split(MARKER);
    rest = blocks.pop() ?? '';
    count += blocks.length;
  });
  try {
    const HostConfig = { NetworkMode: 'none', LogConfig: { Type, Config: { [`${Type}-address`]: address } } };
    const request = { Image: 'busybox', Cmd: ['sh', '-c', SCRIPT], HostConfig };
    const { Id } = (await apiCallOk(socket, 'POST', '/containers/create', request)) as { Id: string };
    const elapsedMs = await timed(async () => {
      await apiCallOk(socket, 'POST', `/containers/${Id}/start`);
      await waitFor('the collector has every line', async () => count >= LINES, 120_000);
    });
    await apiCallOk(socket, 'DELETE', `/containers/${Id}?force=true`);
    return (LINES * 1000) / elapsedMs;
  } finally {
    await stop();
  }
}
