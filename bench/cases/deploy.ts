import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ensureImage } from '../lifecycle/busybox.ts';
import { Client } from '../lifecycle/client.ts';
import { Daemon } from '../lifecycle/daemon.ts';
import { ensureSwarm } from '../lifecycle/swarm.ts';
import { image } from '../lifecycle/workload.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const SERVICES = 20;

/** Measures the whole command against one real daemon. The image is on that daemon, so no registry is involved. */
export const bench: Bench = {
  name: 'deploy',
  description:
    'ruche deploy with an unchanged stack of 20 services, and the plan of a change to all; baseline: ruche version',
  async *run({ quick, signal }) {
    const daemon = await Daemon.start('embedded');
    const client = new Client(daemon.socket, signal);
    try {
      const leave = await ensureSwarm(client);
      await ensureImage(client);
      const file = join(daemon.directory, 'compose.yaml');
      const service = `{image: ${image}, command: sleep 9999, stop_signal: SIGKILL, environment: [RELEASE]}`;
      const services = Array.from({ length: SERVICES }, (_, at) => `  app${at}: ${service}\n`);
      await writeFile(file, `name: bench\nservices:\n${services.join('')}`);
      const ruche = (args: readonly string[], RELEASE = '1') =>
        timed(() => promisify(execFile)(process.execPath, ['dist/ruche.mjs', ...args], { env: { RELEASE }, signal }));
      const deploy = ['deploy', '-f', file, '--socket', daemon.socket];
      const cases = { unchanged: () => ruche(deploy), plan: () => ruche([...deploy, '--dry-run'], '2') };
      try {
        await ruche(deploy);
        for (const [name, measure] of Object.entries(cases)) {
          const pair = { measure, baseline: () => ruche(['version']) };
          const { samples, baseline } = await alternate(quick ? 5 : 20, pair, signal);
          if (samples.length > 0) yield summarize({ bench: 'deploy', case: name, unit: 'ms' }, samples, baseline);
        }
      } finally {
        await leave();
      }
    } finally {
      client.close();
      await daemon.dispose();
    }
  },
};
