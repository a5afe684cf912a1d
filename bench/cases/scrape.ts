import { waitFor } from '../../test/support/command.ts';
import { createDaemonFixture } from '../../test/support/engines.ts';
import { waitForReplicas } from '../../test/support/services.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const TASKS = 200;

export const bench: Bench = {
  name: 'scrape',
  description: 'GET /metrics on a node with 200 tasks; baseline: GET /containers/json',
  async *run({ quick, progress, signal }) {
    const { daemon, dispose } = await createDaemonFixture('embedded', { configuration: { metricsAddress: '0' } });
    try {
      const address = await waitFor(
        'the daemon prints its port',
        async () => /http:\/\/[\d.:]+/.exec(daemon.output)?.[0],
      );
      await daemon.initSwarm();
      progress(`starting ${TASKS} tasks`);
      await daemon.dockerOk(`service create -d --name web --init --replicas ${TASKS} busybox sleep 9999`.split(' '));
      await waitForReplicas(daemon, 'web', TASKS, 300_000);
      const scrape = async () => {
        const count = (await (await fetch(`${address}/metrics`)).text()).match(/\ncontainer_last_seen/g)?.length;
        if (count !== TASKS) throw new Error(`the scrape has ${count} tasks instead of ${TASKS}`);
      };
      const pair = { measure: () => timed(scrape), baseline: () => timed(() => daemon.get('/containers/json')) };
      const { samples, baseline } = await alternate(quick ? 10 : 50, pair, signal);
      if (samples.length > 0)
        yield summarize({ bench: 'scrape', case: `${TASKS} tasks`, unit: 'ms' }, samples, baseline);
    } finally {
      await dispose();
    }
  },
};
