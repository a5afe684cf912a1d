import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { labHostAddress } from '../../src/lab/index.ts';
import { succeed } from '../../test/support/command.ts';
import { send } from '../../test/support/ingress/client.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { importShopImages } from '../../test/support/recipe/images.ts';
import { OPERATION_TIMEOUT_MS } from '../../test/support/timing.ts';
import { type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const SAMPLES = 5;
const QUICK_SAMPLES = 2;
const POLL_INTERVAL_MS = 200;

export const bench: Bench = {
  name: 'preview',
  description: "time until a new preview of the tutorial's shop responds over HTTPS, and until its deployment ends",
  async *run({ quick, progress, signal }) {
    const swarm = await LabSwarm.up(`preview-${process.pid}`, { managers: 3, workers: 0 }, '--separate-images');
    const directory = await mkdtemp(join(tmpdir(), 'ruche-preview-'));
    const ended = new AbortController();
    const socket = swarm.socketOf('node1');
    const ruche = (line: string) =>
      succeed('env', ['-C', directory, process.execPath, resolve('dist/ruche.mjs'), ...line.split(' ')], {
        env: { DOCKER_HOST: `unix://${socket}` },
        timeoutMs: OPERATION_TIMEOUT_MS,
      });
    try {
      progress('deploying');
      await cp('examples/shop', directory, { recursive: true });
      await writeFile(join(directory, 'db_password.txt'), 'benchmark');
      await importShopImages(socket);
      await ruche('deploy --yes --builder cluster');
      await ruche('stack previews enable --yes');
      const proxy = { host: labHostAddress(swarm.lab, { name: 'node1' }), port: 443, ca: await ruche('ingress ca') };

      const waitForOrders = async (name: string) => {
        // The handshake fails until the preview has its certificate.
        const request = () => send({ ...proxy, name, path: '/orders' }).catch(() => undefined);
        const deadline = AbortSignal.any([ended.signal, AbortSignal.timeout(OPERATION_TIMEOUT_MS)]);
        while ((await request())?.status !== 200) await delay(POLL_INTERVAL_MS, undefined, { signal: deadline });
      };
      const responses: number[] = [];
      const commands: number[] = [];
      while (responses.length < (quick ? QUICK_SAMPLES : SAMPLES)) {
        if (signal.aborted) return;
        const preview = `pr-${responses.length + 1}`;
        progress(preview);
        const [responseMs, commandMs] = await Promise.all([
          timed(() => waitForOrders(`${preview}.shop.example.com`)),
          timed(() => ruche(`deploy --yes --builder cluster --preview ${preview}`)),
        ]);
        responses.push(responseMs);
        commands.push(commandMs);
        await ruche(`stack rm --yes --preview ${preview}`);
      }
      yield summarize({ bench: 'preview', case: 'first response', unit: 'ms' }, responses);
      yield summarize({ bench: 'preview', case: 'end of the command', unit: 'ms' }, commands);
    } finally {
      ended.abort();
      await swarm.down();
      await rm(directory, { recursive: true, force: true });
    }
  },
};
